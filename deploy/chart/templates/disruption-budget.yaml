{{- if .Values.disruptionBudget.enabled -}}
{{- $name := include "tapedeck.name" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "tapedeck.selector" $name }}
{{- end }}
