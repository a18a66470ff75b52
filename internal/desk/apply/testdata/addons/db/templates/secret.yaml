{{- $old := lookup "v1" "Secret" .Release.Namespace "db" }}
{{- $password := randAlphaNum 16 }}
{{- if $old }}{{ $password = b64dec $old.data.password }}{{ end }}
{{- $ca := genCA "db" 365 }}
{{- $tls := genSignedCert "db" nil (list .Values.name) 365 $ca }}
apiVersion: v1
kind: Secret
metadata: {name: db}
data:
  password: {{ b64enc $password }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $tls.Cert }}
  tls.key: {{ b64enc $tls.Key }}
stringData:
  url: postgres://app:{{ $password }}@{{ .Values.host }}/shop
  users: {{ htpasswd "admin" .Values.adminPassword | quote }}
