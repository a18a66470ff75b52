replicas: 0
color: none
