"""The HTTPS server, its limits, and the AdmissionReview wire format."""
