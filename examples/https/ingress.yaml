# The page of hactl config init --example, under a name. Put your own name in both places.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: hello-https
  namespace: hello
  annotations: {cert-manager.io/cluster-issuer: letsencrypt}
spec:
  tls:
    - {hosts: [hello.example.com], secretName: hello-tls} # cert-manager writes and renews this Secret
  rules:
    - host: hello.example.com
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: hello, port: {number: 80}}}}
