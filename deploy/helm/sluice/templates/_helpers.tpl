{{- define "sluice.name" -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "sluice.control" -}}
{{- include "sluice.name" . }}-control
{{- end -}}

{{- define "sluice.data" -}}
{{- include "sluice.name" . }}-data
{{- end -}}

{{- define "sluice.selector" -}}
app.kubernetes.io/name: sluice
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "sluice.labels" -}}
{{ include "sluice.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}

{{- define "sluice.image" -}}
{{- .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ if .Values.image.functions }}-functions{{ end -}}
{{- end -}}

{{/* The control nodes by pod name. Any of them can be contacted. */}}
{{- define "sluice.members" -}}
{{- $members := list -}}
{{- range $each := until (int .Values.control.replicas) -}}
{{- $pod := printf "%s-%d.%s" (include "sluice.control" $) $each (include "sluice.control" $) -}}
{{- $members = append $members (printf "https://%s.%s.svc:7100" $pod $.Release.Namespace) -}}
{{- end -}}
{{- join "," (.Values.control.external | default $members) -}}
{{- end -}}

{{/* Settings common to all pods. Service links would add variables that begin with SLUICE_, which the daemons
reject as unknown settings. */}}
{{- define "sluice.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "sluice.container" -}}
image: {{ include "sluice.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* The host that listeners bind. On Linux, [::] also accepts IPv4. Values may be absent after an upgrade with --reuse-values. */}}
{{- define "sluice.anyHost" -}}
{{- ternary "[::]" "0.0.0.0" (has "IPv6" (.Values.ipFamilies | default list)) -}}
{{- end -}}

{{/* The pod's primary address as the host of HOST:PORT. */}}
{{- define "sluice.podHost" -}}
{{- ternary "[$(POD_IP)]" "$(POD_IP)" (eq "IPv6" (first (.Values.ipFamilies | default (list "IPv4")))) -}}
{{- end -}}

{{/* The IP families of a Service for clients. */}}
{{- define "sluice.serviceFamilies" -}}
ipFamilyPolicy: {{ ternary "RequireDualStack" "SingleStack" (gt (len .) 1) }}
ipFamilies: {{ toJson . }}
{{- end -}}
