# One pod with its volume. Push the image to your registry, and put its name below. First:
#
#   kubectl create secret generic halo --from-literal=token=$(openssl rand -base64 32)
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: halo
spec:
  serviceName: halo
  # One: several pods would be several clusters, each with its own data.
  replicas: 1
  selector:
    matchLabels: { app: halo }
  template:
    metadata:
      labels: { app: halo }
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      automountServiceAccountToken: false
      # The Service would otherwise add variables whose names begin with HALO_.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      containers:
        - name: halo
          image: REGISTRY/halo
          env:
            - { name: HALO_TOKEN_FILE, value: /run/secrets/halo/token }
          ports:
            - { containerPort: 8787 }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 250m, memory: 256Mi }
            limits: { memory: 1Gi }
          startupProbe:
            httpGet: { path: /healthz, port: 8787 }
            periodSeconds: 1
            failureThreshold: 60
          readinessProbe:
            httpGet: { path: /readyz, port: 8787 }
            timeoutSeconds: 8
          livenessProbe:
            httpGet: { path: /healthz, port: 8787 }
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: token, mountPath: /run/secrets/halo, readOnly: true }
      volumes:
        - name: token
          secret: { secretName: halo }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # Twelve replicas each need twice their budget of 1 GiB (HALO_STORAGE_BYTES_MAX), plus 256 MiB.
          requests: { storage: 27Gi }
---
apiVersion: v1
kind: Service
metadata:
  name: halo
spec:
  selector: { app: halo }
  ports:
    - { port: 8787 }
