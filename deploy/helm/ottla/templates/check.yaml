{{- /* Runs files/check-upgrade.mts with the new image, settings, variables and volumes. The release's other objects are still the old ones. */}}
{{- if dig "enabled" true (.Values.checkJob | default dict) }}
{{- $v := .Values }}
{{- $name := include "ottla.name" . }}
{{- $own := dict "affinity" (pick ($v.affinity | default dict) "nodeAffinity") "resources" (dict "requests" (dict "cpu" "100m" "memory" "256Mi") "limits" (dict "memory" "512Mi")) }}
{{- /* A Secret or ConfigMap that does not exist yet must not keep the pod from starting. The check fails if a setting needs it. */}}
{{- $volumes := list }}
{{- $omitted := list }}
{{- range include "ottla.brokerVolumes" . | fromYamlArray }}
{{- range append ((.projected).sources | default list) . }}{{ with or .secret .configMap }}{{ $_ := set . "optional" true }}{{ end }}{{ end }}
{{- /* A claim or a disk may admit only one pod or node, which is the broker's. */}}
{{- if or .persistentVolumeClaim .awsElasticBlockStore .azureDisk .cinder .fc .gcePersistentDisk .iscsi .portworxVolume .rbd .vsphereVolume }}
{{- $omitted = append $omitted .name }}
{{- else }}
{{- $volumes = append $volumes . }}
{{- end }}
{{- end }}
{{- $mounts := list }}
{{- $unmounted := list }}
{{- range include "ottla.brokerMounts" . | fromYamlArray }}
{{- if has .name $omitted }}{{ $unmounted = append $unmounted (clean .mountPath) }}{{ else }}{{ $mounts = append $mounts . }}{{ end }}
{{- end }}
{{- $env := include "ottla.brokerEnv" (list . (include "ottla.slots" . | fromJsonArray | first)) | fromYamlArray }}
{{- range $env }}{{ with or (.valueFrom).secretKeyRef (.valueFrom).configMapKeyRef }}{{ $_ := set . "optional" true }}{{ end }}{{ end }}
{{- range list $v.applyJob $v.checkJob }}{{ range $key, $value := . }}{{ if $value }}{{ $_ := set $own $key $value }}{{ end }}{{ end }}{{ end }}
{{- /* An admission policy may require the brokers' labels. Istio's label would override the annotation that turns its sidecar off. */}}
{{- $labels := omit ($v.podLabels | default dict) "sidecar.istio.io/inject" }}
{{- /* With a label that the brokers' anti-affinity selects, the pod might fit on no node. */}}
{{- range (($v.affinity).podAntiAffinity).requiredDuringSchedulingIgnoredDuringExecution }}
{{- range $key, $value := (.labelSelector).matchLabels }}{{ $labels = omit $labels $key }}{{ end }}
{{- range (.labelSelector).matchExpressions }}{{ if has .operator (list "In" "Exists") }}{{ $labels = omit $labels .key }}{{ end }}{{ end }}
{{- end }}
{{- range $key, $value := ($v.applyJob).podLabels }}{{ $_ := set $labels $key $value }}{{ end }}
{{- $_ := set $own "podLabels" (($v.checkJob).podLabels | default $labels) }}
{{- $listeners := $v.tls.enabled | ternary (include "ottla.certifiedListeners" . | splitList " ") list }}
{{- $issued := list }}
{{- range without $listeners "internal" }}{{ if not (include "ottla.existingSecret" (list $ .)) }}{{ $issued = append $issued . }}{{ end }}{{ end }}
{{- $upgrade := dict "brokers" (int $v.brokers) "brokersPerPod" (include "ottla.brokersPerPod" . | int) "mounts" "/mnt/" "issued" $issued }}
{{- $_ := set $upgrade "minInSync" (include "ottla.minInSync" . | int) }}
{{- $_ := set $upgrade "isMinInSyncSet" (hasKey ($v.settings | default dict) "min.insync.replicas") }}
{{- range $env }}{{ if eq .name "KAFKA_MIN_INSYNC_REPLICAS" }}{{ $_ := set $upgrade "isMinInSyncSet" true }}{{ end }}{{ end }}
{{- $_ := set $upgrade "mayHaveInjector" (or $v.podAnnotations $v.podLabels | empty | not) }}
{{- $_ := set $upgrade "unmounted" $unmounted }}
{{- $_ := set $upgrade "ottla" (printf "kubectl exec -n %s %s-broker-0 -- ottla" .Release.Namespace $name) }}
{{- $podName := printf "value: %s-broker-0" $name }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade,pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "ottla.metadata" (list . "check" "-check" (dict "annotations" (merge (dict "helm.sh/hook-weight" "-1") $hook))) | nindent 2 }}
data:
  check-upgrade.mts: |
    {{- .Files.Get "files/check-upgrade.mts" | trim | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "ottla.metadata" (list . "check" "-check" (dict "annotations" (merge (dict "helm.sh/hook-output-log-policy" "hook-failed") $hook))) | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 900
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      {{- /* The sidecar of a service mesh can keep a Job from completing. */}}
      {{- $annotations := dict "sidecar.istio.io/inject" "false" "linkerd.io/inject" "disabled" "kubectl.kubernetes.io/default-container" "broker" }}
      {{- include "ottla.podMetadata" (list . "check" $own $annotations) | nindent 6 }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      {{- with $own.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      {{- /* Pull secrets and CSI volumes can depend on the account. A new one does not exist yet. */}}
      {{- $account := include "ottla.installedSet" . | fromJson | dig "spec" "template" "spec" "serviceAccountName" "" }}
      {{- if eq (toYaml $account) (include "ottla.serviceAccount" .) }}
      serviceAccountName: {{ include "ottla.serviceAccount" . }}
      {{- end }}
      {{- if $v.podLabels }}
      # The pod never becomes ready, so a Service that selects the brokers' labels sends it no clients.
      readinessGates: [{ conditionType: ottla/never-ready }]
      {{- end }}
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      initContainers:
        {{- include "ottla.settingsContainer" (list . $podName $own.resources) | nindent 8 }}
      containers:
        - name: broker
          {{- include "ottla.image" . | nindent 10 }}
          {{- include "ottla.containerSecurity" . | nindent 10 }}
          command: [node, /mnt/ottla/check/check-upgrade.mts, /etc/kafka/docker/run, {{ toJson $upgrade | quote }}]
          env:
            - name: POD_NAME
              {{ $podName }}
            - name: OTTLA_BOOTSTRAP
              value: {{ include "ottla.internalAddresses" . }}
            {{- toYaml $env | nindent 12 }}
          resources: {{ toJson $own.resources }}
          volumeMounts:
            {{- range list "check" "release" "legacy" }}
            - { name: ottla-{{ . }}, mountPath: /mnt/ottla/{{ . }}, readOnly: true }
            {{- end }}
            {{- range $listeners }}
            - { name: tls-{{ . }}, mountPath: /mnt/tls/{{ . }} }
            {{- end }}
            {{- if $v.zones.enabled }}
            - { name: zone, mountPath: /mnt/zone }
            {{- end }}
            {{- toYaml $mounts | nindent 12 }}
      volumes:
        - name: data
          emptyDir: {}
        - name: ottla-check
          configMap: { name: {{ $name }}-check }
        - name: ottla-legacy
          configMap: { name: {{ $name }}-config, optional: true }
        {{- range $listeners }}
        - name: tls-{{ . }}
          {{- if has . $issued }}
          emptyDir: { medium: Memory }
          {{- else }}
          secret: { secretName: {{ include "ottla.tlsSecret" (list $ .) }}, optional: true }
          {{- end }}
        {{- end }}
        {{- toYaml $volumes | nindent 8 }}
{{- end }}
