# Three nodes, each with its own volume. Scripts/manifest.sh generates this file from the chart.
# Push the image to your registry, name it in a copy of this file, and follow Docs/operating/kubernetes.md.
# Clients need TLS and a login. The password of the user admin is in the Secret raftnode-user-admin.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftnode
  labels:
    app.kubernetes.io/name: raftnode
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: raftnode
---
apiVersion: v1
kind: Service
metadata:
  name: raftnode-peers
  labels:
    app.kubernetes.io/name: raftnode
spec:
  clusterIP: None
  # No node is ready before the nodes have found each other, and a terminating one may still vote.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: raftnode
  ports:
    - name: raftnode
      port: 5000
---
apiVersion: v1
kind: Service
metadata:
  name: raftnode
  labels:
    app.kubernetes.io/name: raftnode
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: raftnode
  ports:
    - name: raftnode
      port: 5000
      # A pod in maintenance is ready, so that an update proceeds. It gets no clients, because it lacks the port of this name.
      targetPort: raftnode
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: raftnode
  labels:
    app.kubernetes.io/name: raftnode
spec:
  serviceName: raftnode-peers
  replicas: 3
  # One after the other, the first pod would wait forever for a majority.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    # Without a partition, a pod that is deleted during an update can return with the old template.
    rollingUpdate: {partition: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: raftnode
  template:
    metadata:
      labels:
        app.kubernetes.io/name: raftnode
      # A node's files are part of the template, so an invalid one stops only the first pod. A ConfigMap would reach all.
      annotations:
        raftnode/options: |
          # The file of --config.
        raftnode/provision: |
          # The file of --provision.
          user add admin --role admin --password-file /run/raftnode/password-admin
          user remove default
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      # A rolling update terminates a pod even while another is down. The node then runs on until it can stop safely.
      terminationGracePeriodSeconds: 86430
      # As process 1, a node would miss a SIGTERM that arrives before its handler, and run for that whole period.
      shareProcessNamespace: true
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: raftnode
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: raftnode
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: raftnode
          image: "raftnode:0.11.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - name: DOMAIN
              value: raftnode-peers.$(NAMESPACE).svc
            - name: RAFTNODE_IP
              value: $(POD).$(DOMAIN):5000
            - name: RAFTNODE_PEERS
              value: raftnode-0.$(DOMAIN):5000,raftnode-1.$(DOMAIN):5000,raftnode-2.$(DOMAIN):5000
            # If the pods above lose their volumes, they look here for survivors before they bootstrap.
            - name: RAFTNODE_OTHER_PEERS
              value: raftnode-3.$(DOMAIN):5000,raftnode-4.$(DOMAIN):5000,raftnode-5.$(DOMAIN):5000,raftnode-6.$(DOMAIN):5000
            - name: RAFTNODE_STORE
              value: database
            - name: RAFTNODE_VOLUME
              value: /var/lib/raftnode/data
            # Imports and exports need temporary files, and only the volume can be written.
            - name: TMPDIR
              value: /var/lib/raftnode
            - name: RAFTNODE_KEY
              value: /run/cluster/cluster.key
            - name: RAFTNODE_CERTIFICATE_NAMES
              value: "$(POD_IP),raftnode,raftnode.$(NAMESPACE),raftnode.$(NAMESPACE).svc,raftnode.$(NAMESPACE).svc.cluster.local,$(POD).raftnode-peers,$(POD).raftnode-peers.$(NAMESPACE),$(POD).raftnode-peers.$(NAMESPACE).svc,$(POD).raftnode-peers.$(NAMESPACE).svc.cluster.local"
            - name: RAFTNODE_PLAIN_CLIENTS
              value: none
            - name: RAFTNODE_ELASTIC
              value: "true"
            - name: RAFTNODE_SAFE_STOP
              value: 86400s
            - name: RAFTNODE_AUTO_REPLACE
              value: "true"
            - name: RAFTNODE_BOOTSTRAP_WAIT
              value: "5s"
            - name: RAFTNODE_LISTEN
              value: "0.0.0.0:5000"
            - name: RAFTNODE_REMOVE_DEAD_AFTER
              value: "30s"
            - name: RAFTNODE_CONFIG
              value: /run/raftnode/options
            - name: RAFTNODE_PROVISION
              value: /run/raftnode/provision
            # Not --cluster-name, which a node stores. After a rollback to a revision without it, the node would refuse its volume.
            - name: RAFTNODE_BACKUP_NAME
              value: "$(NAMESPACE).raftnode"
          ports:
            - name: raftnode
              containerPort: 5000
          # A node listens once it has opened its database.
          startupProbe:
            httpGet: {path: /livez, port: raftnode, scheme: HTTPS}
            failureThreshold: 300
            periodSeconds: 2
            terminationGracePeriodSeconds: 30
            timeoutSeconds: 2
          # Not /readyz: without a majority, restarts only make it worse.
          livenessProbe:
            httpGet: {path: /livez, port: raftnode, scheme: HTTPS}
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: raftnode, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          # A node sizes its caches at its start.
          resizePolicy:
            - {resourceName: cpu, restartPolicy: NotRequired}
            - {resourceName: memory, restartPolicy: RestartContainer}
          volumeMounts:
            - {name: data, mountPath: /var/lib/raftnode}
            - {name: key, mountPath: /run/cluster, readOnly: true}
            - {name: files, mountPath: /run/raftnode, readOnly: true}
      volumes:
        - name: key
          secret:
            secretName: raftnode-key
            defaultMode: 288 # 0440
        - name: files
          projected:
            defaultMode: 288
            sources:
              - downwardAPI:
                  items:
                    - path: options
                      fieldRef: {fieldPath: "metadata.annotations['raftnode/options']"}
                    - path: provision
                      fieldRef: {fieldPath: "metadata.annotations['raftnode/provision']"}
              - secret:
                  name: "raftnode-user-admin"
                  items: [{key: password, path: password-admin}]
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
