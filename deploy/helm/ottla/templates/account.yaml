{{- $name := include "ottla.name" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "ottla.metadata" (list . "broker" "-broker") | nindent 2 }}
  {{- with .Values.serviceAccountAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
{{- if .Values.zones.enabled }}
{{- $role := printf "%s:%s-zone" .Release.Namespace $name | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
rules:
  - { apiGroups: [''], resources: [nodes], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-broker, namespace: {{ quote .Release.Namespace }} }
{{- end }}
