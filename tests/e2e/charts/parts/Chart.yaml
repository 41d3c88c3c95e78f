apiVersion: v2
name: parts
version: 0.1.0
