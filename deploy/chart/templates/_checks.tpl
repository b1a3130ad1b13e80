{{/*
These checks refuse an upgrade that would cost a quorum. They run while Helm renders the chart, so a refusal changes
nothing. They are no hooks, which would need a pod of their own in a cluster that may be unable to start one.
They see only the pods. A partition that has already lost its quorum leaves them ready, and is no reason to refuse:
a restart takes nothing more from it, and its recovery can need a new release.
An override names a revision, so that --reuse-values does not carry it into the next upgrade.
*/}}

{{- define "tapedeck.isRepair" -}}
{{- if eq (int .Values.repairInRevision) .Release.Revision }}true{{ end }}
{{- end }}

{{- define "tapedeck.check" -}}
{{- $name := include "tapedeck.name" . }}
{{- $prefix := include "tapedeck.valuesPrefix" . }}
{{- if and (hasKey .Values "enabled") (not .Values.enabled) }}
  {{- fail "enabled=false works only as the condition of this dependency in the parent's Chart.yaml" }}
{{- end }}
{{- if gt (len $name) 52 }}
  {{- fail (printf "the name %s has more than 52 characters, too many for its pods' labels; set %sfullnameOverride" $name $prefix) }}
{{- end }}
{{- $installedName := include "tapedeck.installedName" . | default $name }}
{{- if ne $installedName $name }}
  {{- fail (printf "renaming %s to %s would replace the cluster with an empty one; set %sfullnameOverride=%[1]s" $installedName $name $prefix) }}
{{- end }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $size := 0 }}
{{- $running := 0 }}
{{- if $set }}
  {{- $running = int $set.spec.replicas }}
  {{- /* The peers keep the cluster's size while kubectl scale has stopped its pods. */}}
  {{- $size = max $running (include "tapedeck.countPeers" $set) }}
{{- else }}
  {{- /* The volumes outlast an uninstall, and the pods outlast kubectl delete --cascade=orphan. */}}
  {{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
    {{- $ordinal := trimPrefix (printf "data-%s-" $name) .metadata.name }}
    {{- if and (ne $ordinal .metadata.name) (regexMatch "^[0-9]+$" $ordinal) (not .metadata.deletionTimestamp) }}
      {{- $size = max $size (add1 $ordinal) }}
    {{- end }}
  {{- end }}
  {{- range until (int $size) }}
    {{- if include "tapedeck.isReady" (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .)) }}
      {{- $running = $size }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if ne (int .Values.shrinkInRevision) .Release.Revision }}
  {{- include "tapedeck.checkRemovals" (list . $name (int $size)) }}
{{- end }}
{{- if not (include "tapedeck.isRepair" .) }}
  {{- include "tapedeck.checkReadiness" (list . $name (int $running) $set) }}
{{- end }}
{{- end }}

{{/* Takes a StatefulSet. */}}
{{- define "tapedeck.countPeers" -}}
{{- $peers := 0 }}
{{- range (first .spec.template.spec.containers).args }}
  {{- if hasPrefix (printf "--peers=%s-" $.metadata.name) . }}
    {{- $peers = add1 $peers }}
  {{- end }}
{{- end }}
{{- $peers }}
{{- end }}

{{/* The prefix of this chart's values on the command line, such as "tapedeck." for a dependency. */}}
{{- define "tapedeck.valuesPrefix" -}}
{{- range rest (splitList "/charts/" (trimSuffix "/templates" .Template.BasePath)) }}{{ . }}.{{ end }}
{{- end }}

{{/* Takes a list of the context, the name and the cluster's size. It fails if a dropped pod may still be a member. */}}
{{- define "tapedeck.checkRemovals" -}}
{{- $root := index . 0 }}
{{- $name := index . 1 }}
{{- $size := index . 2 }}
{{- $prefix := include "tapedeck.valuesPrefix" $root }}
{{- $members := list }}
{{- range untilStep (int $root.Values.replicas) $size 1 }}
  {{- $podName := printf "%s-%d" $name . }}
  {{- if not (include "tapedeck.wasRemoved" (lookup "v1" "Pod" $root.Release.Namespace $podName)) }}
    {{- $members = append $members $podName }}
  {{- end }}
{{- end }}
{{- if $members }}
  {{- fail (join "\n" (list
    (printf "replicas would fall from %d to %d, but the cluster may still need %s." $size (int $root.Values.replicas) (join ", " $members))
    (printf "To keep them, use --reuse-values or set %sreplicas=%d." $prefix $size)
    "To drop them, first run tapedeck node drain and tapedeck node remove for each, and wait until their containers exit."
    (printf "If tapedeck node list no longer shows them, add --set %sshrinkInRevision=%d." $prefix $root.Release.Revision))) }}
{{- end }}
{{- end }}

{{/* Takes a pod. A removed node exits at every start, and the end of its log is the termination message. */}}
{{- define "tapedeck.wasRemoved" -}}
{{- range dig "status" "containerStatuses" list . }}
  {{- $exit := .state.terminated | default (dig "lastState" "terminated" dict .) }}
  {{- $saysRemoved := contains "this node was removed from the cluster" ($exit.message | default "") }}
  {{- if and (eq .name "tapedeck") (not .ready) $saysRemoved }}true{{ end }}
{{- end }}
{{- end }}

{{/*
Takes a list of the context, the name, the number of pods and the StatefulSet, if any.
It fails if the rollout could stop a pod while another is down.
*/}}
{{- define "tapedeck.checkReadiness" -}}
{{- $root := index . 0 }}
{{- $name := index . 1 }}
{{- $pods := index . 2 }}
{{- $set := index . 3 }}
{{- /* The last pod may be down: Kubernetes replaces it first, and waits for it. It ignores the lower ones meanwhile. */}}
{{- $last := sub (min $pods $root.Values.replicas) 1 }}
{{- $down := list }}
{{- range untilStep 0 (int $last) 1 }}
  {{- $podName := printf "%s-%d" $name . }}
  {{- if not (include "tapedeck.isReady" (lookup "v1" "Pod" $root.Release.Namespace $podName)) }}
    {{- $down = append $down $podName }}
  {{- end }}
{{- end }}
{{- if $down }}
  {{- $override := printf "--set %srepairInRevision=%d" (include "tapedeck.valuesPrefix" $root) $root.Release.Revision }}
  {{- $appliesOnServer := not (hasPrefix "v3" $root.Capabilities.HelmVersion.Version) }}
  {{- if and $appliesOnServer $set (include "tapedeck.isFromFirstChart" $set) }}
    {{- /* Server-side apply cannot remove the update strategy that Kubernetes has filled in for that chart. */}}
    {{- $override = print $override " --server-side=false" }}
  {{- end }}
  {{- fail (join "\n" (list
    (printf "not ready: %s. Restarting another pod now could cost a quorum, so wait until all are ready." (join ", " $down))
    (printf "If this upgrade is the repair, add %s. It then restarts no pod, and you delete the failing ones." $override))) }}
{{- end }}
{{- end }}

{{/* Takes a pod. One that is being deleted stays ready until its probe fails. */}}
{{- define "tapedeck.isReady" -}}
{{- if not (dig "metadata" "deletionTimestamp" "" .) }}
  {{- range dig "status" "conditions" list . }}
    {{- if and (eq .type "Ready") (eq .status "True") }}true{{ end }}
  {{- end }}
{{- end }}
{{- end }}
