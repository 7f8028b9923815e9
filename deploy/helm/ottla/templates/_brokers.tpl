{{/*
A pod runs `brokersPerPod` brokers, each in its own container. Kubernetes schedules, evicts and updates whole pods, and a pod is ready only
when all its containers are. So the brokers that fail together also move together, and a disruption budget of one pod is one node.

A slot is a broker's position in its pod. Nothing about a slot depends on the number of slots or pods, so both can change.
*/}}

{{- define "ottla.brokersPerPod" -}}
{{ .Values.brokersPerPod | default 1 | int }}
{{- end }}

{{/* A JSON list with the suffix of each slot's names, and the offsets of its id, its Kafka ports and its metrics port. */}}
{{- define "ottla.slots" -}}
{{- $slots := list }}
{{- range until (include "ottla.brokersPerPod" . | int) }}
{{- $slots = append $slots (dict "suffix" (eq . 0 | ternary "" (printf "-%d" .)) "id" (mul . 1000) "port" (mul . 10) "metricsPort" .) }}
{{- end }}
{{- toJson $slots }}
{{- end }}

{{/* Takes an entry of external.brokers and a slot. */}}
{{- define "ottla.externalPort" -}}
{{ add ((first .).port | default 9094) (last .).port }}
{{- end }}

{{/* Takes an entry of external.brokers and a slot. */}}
{{- define "ottla.externalAddress" -}}
{{- $host := (first .).host -}}
{{ contains ":" $host | ternary (printf "[%s]" $host) $host }}:{{ include "ottla.externalPort" . }}
{{- end }}

{{/* The bootstrap addresses of the chart's Jobs. */}}
{{- define "ottla.internalAddresses" -}}
{{- range until (int .Values.brokers) }}{{ if . }},{{ end }}{{ include "ottla.host" (list $ "broker" .) }}:9091{{ end }}
{{- end }}

{{/* The brokers' StatefulSet as JSON. It is empty before the installation, and for tools that only render the chart. */}}
{{- define "ottla.installedSet" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-broker" (include "ottla.name" .)) | toJson }}
{{- end }}
