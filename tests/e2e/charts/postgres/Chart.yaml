apiVersion: v2
name: postgres
description: PostgreSQL with its own PVC and a generated password, as many charts have.
version: 0.1.0
