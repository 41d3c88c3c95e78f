"""The admission webhook: from an AdmissionReview to its response."""
