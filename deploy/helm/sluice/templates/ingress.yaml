{{- $ingress := .Values.control.ingress | default dict -}}
{{- if $ingress.enabled -}}
{{- if .Values.control.external -}}
{{- fail "a release with control.external has no control nodes; unset control.ingress.enabled" -}}
{{- end -}}
{{- if not $ingress.host -}}
{{- fail "control.ingress.enabled needs control.ingress.host, such as sluice.example.com" -}}
{{- end -}}
# The web console and, optionally, the AWS management API.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "sluice.name" . }}-admin
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: control
  {{- with $ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  # Always present, because requests carry operator tokens and session cookies.
  tls:
    - hosts: [{{ $ingress.host | quote }}]
      {{- with $ingress.tlsSecret }}
      secretName: {{ . | quote }}
      {{- end }}
  rules:
    - host: {{ $ingress.host | quote }}
      http:
        paths:
          - path: {{ if $ingress.awsApi }}/{{ else }}/console{{ end }}
            pathType: Prefix
            backend:
              service:
                name: {{ include "sluice.name" . }}-admin
                port: {name: https}
{{- end }}
