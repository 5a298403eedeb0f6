apiVersion: v2
name: muninn
description: A Muninn cluster on a bucket, as equal nodes or separate roles
type: application
version: 0.6.0
appVersion: "0.6.0"
