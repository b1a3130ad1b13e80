{{/* A StatefulSet's selector cannot change, so this stays the only label that selects a release's pods. */}}
{{- define "tapedeck.selector" -}}
{app.kubernetes.io/name: {{ .Release.Name }}}
{{- end }}

{{- define "tapedeck.secretName" -}}
{{ .Values.secretName | default .Release.Name }}
{{- end }}

{{- define "tapedeck.servicePorts" -}}
- {name: api, port: 7070}
{{- if .Values.kafka.enabled }}
- {name: kafka, port: 9092}
{{- end }}
{{- end }}
