{{- if .Values.prometheus.enabled -}}
{{- $name := include "tapedeck.name" . -}}
{{- $secretName := .Values.secretName | default $name -}}
{{- $job := printf "tapedeck/%s/%s" .Release.Namespace $name -}}
{{- /*
A node's token file can have several lines and comments, but the Operator sends the whole value, with any newline.
Such a file's first token is copied to a Secret of its own.
*/ -}}
{{- $tokenSecretName := $secretName -}}
{{- $tokenKey := .Values.prometheus.tokenKey | default "monitor.token" -}}
{{- $tokenFile := dig "data" $tokenKey "" (lookup "v1" "Secret" .Release.Namespace $secretName) | b64dec -}}
{{- $token := regexFind `(?m)^\s*[^#\s].*` $tokenFile | trim -}}
{{- if ne $token $tokenFile -}}
{{- $tokenSecretName = printf "%s-scrape-token" $name -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $tokenSecretName }}
data:
  {{ $tokenKey }}: {{ b64enc $token | quote }}
---
{{ end -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.prometheus.labels }}
spec:
  selector:
    matchLabels: {{ include "tapedeck.selector" $name }}
  podMetricsEndpoints:
    - port: api
      scheme: https
      interval: 15s
      tlsConfig:
        # Prometheus dials a pod's IP address. Every node's certificate has the name of the Service.
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
        ca:
          secret: {name: {{ $secretName }}, key: ca.crt}
      authorization:
        credentials: {name: {{ $tokenSecretName }}, key: {{ $tokenKey }}}
      relabelings:
        # The alerts need one job per cluster, with "tapedeck" in its name, and instances that outlast a restart.
        - {targetLabel: job, replacement: {{ $job }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- with .Values.prometheus.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $.Values.prometheus.labels }}
spec:
  {{- /* With the job's name, the alert also fires if the pods have never run, and beside another cluster. */}}
  {{- replace `absent(up{job=~".*tapedeck.*"})` (printf "absent(up{job=%q})" $job) . | nindent 2 }}
{{- end }}
{{- else if .Values.prometheus.rules }}
{{- fail "prometheus.rules needs prometheus.enabled" }}
{{- end }}
