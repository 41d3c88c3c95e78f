"""The HTTPS server, its limits, and the AdmissionReview wire format.

A call from the API server passes through the files in this order:

1. `server.py` accepts the connection. It limits the number of connections, the size of the headers,
   and the wait for an incomplete request. The web UI uses this server too.
2. `review_route.py` checks the client certificate, and the limits on the body's size, memory and
   time. `body_size.py` estimates those sizes without parsing the body.
3. The endpoint decodes the body with `admission_review.py`, and encodes its response with it.

The endpoints themselves are in webhook/routes.py and in the features. Start with `review_route.py`.
"""
