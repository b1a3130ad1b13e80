{{/*
The name of the StatefulSet that this chart has installed in the release, if any.
The label tells two aliases of the chart apart. Chart 1.0.0 set none.
*/}}
{{- define "tapedeck.installedName" -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
  {{- $isInRelease := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
  {{- $runsTapedeck := eq (first .spec.template.spec.containers).name "tapedeck" }}
  {{- $component := dig "metadata" "labels" "app.kubernetes.io/component" $.Chart.Name . }}
  {{- if and $isInRelease $runsTapedeck (eq $component $.Chart.Name) }}
    {{- .metadata.name }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Takes a StatefulSet. It is true if chart 1.0.0 has written it last. */}}
{{- define "tapedeck.isFromFirstChart" -}}
{{- if not (dig "metadata" "labels" "app.kubernetes.io/component" "" .) }}true{{ end }}
{{- end }}

{{/* The name of the resources. An installation keeps its name, because its volumes and certificates have it too. */}}
{{- define "tapedeck.name" -}}
{{- $default := .Release.Name }}
{{- if not .Chart.IsRoot }}
  {{- $default = printf "%s-%s" .Release.Name (kebabcase .Chart.Name) }}
{{- end }}
{{- .Values.fullnameOverride | default (include "tapedeck.installedName" .) | default $default }}
{{- end }}

{{/* Takes the name. A StatefulSet's selector cannot change, so this stays the only label that selects the pods. */}}
{{- define "tapedeck.selector" -}}
{app.kubernetes.io/name: {{ . }}}
{{- end }}

{{- define "tapedeck.servicePorts" -}}
- {name: api, port: 7070}
{{- if .Values.kafka.enabled }}
- {name: kafka, port: 9092}
{{- end }}
{{- end }}

{{/* Takes a list of the defaults, as YAML, and a value. Each field of the value replaces the default's. */}}
{{- define "tapedeck.overlay" -}}
{{- $fields := fromYaml (first .) }}
{{- range $key, $value := last . }}
  {{- $_ := set $fields $key $value }}
{{- end }}
{{- toYaml $fields }}
{{- end }}

{{- define "tapedeck.podSecurityContext" -}}
runAsNonRoot: true
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- if not (hasKey .Values "podSecurityContext") }}
{{- /* With --reuse-values, Helm also takes the defaults from the installed chart, and 1.0.0 lacks this one. */}}
fsGroup: 10001
{{- end }}
{{- end }}

{{- define "tapedeck.securityContext" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* Takes the name. */}}
{{- define "tapedeck.affinity" -}}
podAntiAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    - topologyKey: kubernetes.io/hostname
      labelSelector:
        matchLabels: {{ include "tapedeck.selector" . }}
{{- end }}
