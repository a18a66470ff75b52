package whole

import (
	"fmt"
	"strings"

	"github.com/hactl/hactl/test/images"
)

// WorkloadPods is the number of pods that Workloads has.
const WorkloadPods = 9

// Workloads returns the namespace work, with applications whose pods start on a node, and must be the same ones after
// it was away for a while. Of these, only the Deployment stubborn gets a replacement, which never becomes ready.
func Workloads(node string) string {
	pod := func(name, spec, container string) string {
		return fmt.Sprintf(`template: {metadata: {labels: {app: %s}}, spec: {terminationGracePeriodSeconds: 1, %s
  affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, preference: {matchFields: [{key: metadata.name, operator: In, values: [%s]}]}}]}},
  containers: [{name: c, image: %q, command: [sh, -c, "date >>/data/starts; exec sleep 86399"], %s}]}}`, name, spec, node, images.BusyboxName, container)
	}
	object := func(version, kind, name, spec string) string {
		return fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: %s, namespace: work}, spec: {%s}}\n", version, kind, name, spec)
	}
	app := func(kind, name, fields, spec, container string) string {
		return object("apps/v1", kind, name, "selector: {matchLabels: {app: "+name+"}}, "+fields+pod(name, spec, container))
	}
	const (
		mount    = "volumeMounts: [{name: data, mountPath: /data}]"
		recreate = "strategy: {type: Recreate}, "
		once     = "restartPolicy: Never,"
		share    = "accessModes: [ReadWriteMany], storageClassName: nas, "
	)
	return "---\n" + strings.Join([]string{
		"{apiVersion: v1, kind: Namespace, metadata: {name: work}}\n",
		object("v1", "PersistentVolume", "nas", share+"capacity: {storage: 1Gi}, hostPath: {path: /var/lib/nas, type: DirectoryOrCreate}, "+
			"nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/os, operator: Exists}]}]}}"),
		object("v1", "PersistentVolumeClaim", "nas", share+"resources: {requests: {storage: 1Gi}}"),
		app("Deployment", "pinned", "", "nodeSelector: {kubernetes.io/hostname: "+node+"},", ""),
		app("Deployment", "stubborn", "", "", `env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}],
  startupProbe: {exec: {command: [sh, -c, "test $NODE = `+node+`"]}, periodSeconds: 3, timeoutSeconds: 10, failureThreshold: 1000}`),
		object("policy/v1", "PodDisruptionBudget", "stubborn", "minAvailable: 1, selector: {matchLabels: {app: stubborn}}"),
		app("Deployment", "singleton", recreate, "", ""),
		app("Deployment", "sqlite", recreate, "volumes: [{name: data, persistentVolumeClaim: {claimName: nas}}],", mount),
		app("Deployment", "directory", "", "volumes: [{name: data, hostPath: {path: /var/lib/keep, type: DirectoryOrCreate}}],", mount),
		app("StatefulSet", "member", "", "", ""),
		object("batch/v1", "Job", "strict", "backoffLimit: 0, "+pod("strict", once, "")),
		object("batch/v1", "Job", "policy", "podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}, "+pod("policy", once, "")),
		object("batch/v1", "CronJob", "report", `schedule: "* * * * *", concurrencyPolicy: Forbid, jobTemplate: {spec: {`+pod("report", "restartPolicy: OnFailure,", "")+"}}"),
	}, "---\n")
}

// WorkloadColumns makes kubectl get pods print what must not change, and Restarts what only a reboot may.
const (
	WorkloadColumns = "-o=custom-columns=:.metadata.name,:.metadata.uid,:.spec.nodeName,:.metadata.deletionTimestamp," +
		`:.metadata.ownerReferences[0].controller,:.status.conditions[?(@.type=="Ready")].status`
	Restarts = ",:.status.containerStatuses[0].restartCount"
)
