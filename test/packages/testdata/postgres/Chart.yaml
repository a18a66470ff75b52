apiVersion: v2
name: postgres
version: 1.2.3
