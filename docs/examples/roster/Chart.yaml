apiVersion: v2
name: roster
description: One agent for each person, and the reviewers, from a list of teams in values.yaml
version: 1.0.0
