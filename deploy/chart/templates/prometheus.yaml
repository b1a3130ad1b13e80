{{- if .Values.prometheus.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson .Values.prometheus.labels }}
spec:
  selector:
    matchLabels: {{ include "tapedeck.selector" . }}
  podMetricsEndpoints:
    - port: api
      scheme: https
      interval: 15s
      tlsConfig:
        # Prometheus dials a pod's IP address. Every node's certificate has the name of the Service.
        serverName: {{ .Release.Name }}.{{ .Release.Namespace }}.svc
        ca:
          secret: {name: {{ include "tapedeck.secretName" . }}, key: ca.crt}
      authorization:
        credentials: {name: {{ include "tapedeck.secretName" . }}, key: monitor.token}
      relabelings:
        # The alerts need one job per cluster, with "tapedeck" in its name, and instances that outlast a restart.
        - {targetLabel: job, replacement: tapedeck/{{ .Release.Namespace }}/{{ .Release.Name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- with .Values.prometheus.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $.Release.Name }}
  labels: {{ toJson $.Values.prometheus.labels }}
spec:
  {{- nindent 2 . }}
{{- end }}
{{- else if .Values.prometheus.rules }}
{{- fail "prometheus.rules needs prometheus.enabled" }}
{{- end }}
