apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "sluice.control" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: control
spec:
  serviceName: {{ include "sluice.control" . }}
  replicas: {{ .Values.control.replicas }}
  # All at once: after an outage no pod is ready before a majority runs. Updates go one by one all the same.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "sluice.selector" . | nindent 6 }}
      app.kubernetes.io/component: control
  template:
    metadata:
      labels:
        {{- include "sluice.labels" . | nindent 8 }}
        app.kubernetes.io/component: control
      annotations:
        checksum/settings: {{ .Values.control.settings | sha256sum }}
        {{- with .Values.control.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "sluice.pod" . | nindent 6 }}
      {{- with .Values.control.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      # To hand leadership over and to close the disk, beside the drain.
      terminationGracePeriodSeconds: {{ add .Values.control.drainTimeoutSeconds 25 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: {{ .Values.control.spread }}
          labelSelector:
            matchLabels:
              {{- include "sluice.selector" . | nindent 14 }}
              app.kubernetes.io/component: control
      containers:
        - name: control
          {{- include "sluice.container" . | nindent 10 }}
          command: [/bin/sh, /etc/sluice/settings/control.sh]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: CONTROL_NODES
              value: {{ include "sluice.members" . | quote }}
            - name: FOUNDER
              value: {{ ternary (printf "%s-0" (include "sluice.control" .)) "" .Values.control.bootstrap | quote }}
            - name: SLUICE_DATA_DIR
              value: /var/lib/sluice/node
            - name: SLUICE_ADVERTISE
              value: "$(POD_NAME).{{ include "sluice.control" . }}.{{ .Release.Namespace }}.svc:7101"
            - name: SLUICE_LISTEN__ADMIN
              value: "{{ include "sluice.anyHost" . }}:7100"
            - name: SLUICE_LISTEN__PEER
              value: "{{ include "sluice.anyHost" . }}:7101"
            - name: SLUICE_LISTEN__HTTP
              value: "{{ include "sluice.anyHost" . }}:7180"
            - name: SLUICE_DRAIN_TIMEOUT
              value: "{{ .Values.control.drainTimeoutSeconds }}s"
            {{- with .Values.control.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.control.envFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: admin, containerPort: 7100}
            - {name: peer, containerPort: 7101}
            - {name: operations, containerPort: 7180}
          # Joining and catching up come before health is answered.
          startupProbe:
            httpGet: {path: /healthz, port: operations, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /healthz, port: operations, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: operations, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            {{- toYaml .Values.control.resources | nindent 12 }}
          volumeMounts:
            - {name: node, mountPath: /var/lib/sluice}
            - {name: settings, mountPath: /etc/sluice/settings, readOnly: true}
            - {name: operator, mountPath: /etc/sluice/operator, readOnly: true}
            {{- with .Values.control.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: settings
          configMap: {name: {{ include "sluice.name" . }}-settings}
        # A control node holds the key of the whole cluster: the operator's token adds nothing to what it may do.
        - name: operator
          secret: {secretName: {{ .Values.operatorSecret | quote }}, optional: true, defaultMode: 0440}
        {{- with .Values.control.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.control.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.control.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: node
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.control.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.control.storage.size }}
---
# Names of the pods. Control nodes find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sluice.control" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: control
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "sluice.selector" . | nindent 4 }}
    app.kubernetes.io/component: control
  ports:
    - {name: admin, port: 7100, targetPort: admin}
    - {name: peer, port: 7101, targetPort: peer}
    - {name: operations, port: 7180, targetPort: operations}
---
# For operators: any control node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "sluice.name" . }}-admin
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: control
spec:
  selector:
    {{- include "sluice.selector" . | nindent 4 }}
    app.kubernetes.io/component: control
  ports:
    - {name: admin, port: 7100, targetPort: admin}
---
# A majority stays while machines are emptied one by one.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "sluice.control" . }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: control
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "sluice.selector" . | nindent 6 }}
      app.kubernetes.io/component: control
