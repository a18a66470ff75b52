apiVersion: v2
name: encrypted
version: 1.0.0
