package testrestore

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/kube/stored"
)

// Repeats is the work that Kubernetes starts after a restore, although it may have been done since the backup.
type Repeats struct {
	CronJobs []string // NAMESPACE/NAME of those that are due
	Jobs     []string // of those that have not finished
	// Operated names the custom resources that control claims, and the leader records. A database may continue from an old one.
	Operated []string
}

// add inspects the object with this key, which lacks the API servers' prefix.
func (r *Repeats) add(key string, object []byte, now time.Time) {
	switch resource, name, _ := strings.Cut(key, "/"); resource {
	case "cronjobs":
		if c, ok := decode[batchv1.CronJob](object); !ok || isDue(c, now) {
			r.CronJobs = append(r.CronJobs, name)
		}
	case "jobs":
		if j, ok := decode[batchv1.Job](object); !ok || isUnfinished(j) {
			r.Jobs = append(r.Jobs, name)
		}
	case "services", "configmaps": // Endpoints are among the former
		if o, err := stored.Metadata(object); err == nil {
			if _, is := stored.Leader(o); is {
				r.Operated = append(r.Operated, o.Kind+" "+o.Namespace+"/"+o.Name)
			}
		}
	case "persistentvolumeclaims":
		claim, _ := decode[corev1.PersistentVolumeClaim](object)
		if owner := stored.CustomController(&claim); owner != nil {
			if name := owner.Kind + " " + claim.Namespace + "/" + owner.Name; !slices.Contains(r.Operated, name) {
				r.Operated = append(r.Operated, name)
			}
		}
	}
}

// decode fails for an object that only a KMS can decrypt.
func decode[T any](object []byte) (typed T, ok bool) {
	o, _, err := stored.Decode(object)
	ok = err == nil && runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &typed) == nil
	return typed, ok
}

// isDue reports whether the CronJob controller would make up for a missed run (its mostRecentScheduleTime).
func isDue(c batchv1.CronJob, now time.Time) bool {
	suspended := c.Spec.Suspend != nil && *c.Spec.Suspend
	if c.DeletionTimestamp != nil || suspended {
		return false
	}
	text := c.Spec.Schedule
	if c.Spec.TimeZone != nil {
		text = "TZ=" + *c.Spec.TimeZone + " " + text
	}
	schedule, err := cron.ParseStandard(text)
	if err != nil {
		return true // this machine may lack the time zone
	}
	missed := now.Sub(cmp.Or(c.Status.LastScheduleTime, &c.CreationTimestamp).Time)
	if deadline := c.Spec.StartingDeadlineSeconds; deadline != nil && float64(*deadline) < missed.Seconds() {
		missed = time.Duration(*deadline) * time.Second
	}
	next := schedule.Next(now.Add(-missed))
	return !next.IsZero() && !next.After(now)
}

func isUnfinished(j batchv1.Job) bool {
	ended := func(c batchv1.JobCondition) bool {
		final := c.Type == batchv1.JobComplete || c.Type == batchv1.JobFailed
		return final && c.Status == corev1.ConditionTrue
	}
	suspended := j.Spec.Suspend != nil && *j.Spec.Suspend
	return j.DeletionTimestamp == nil && !suspended && !slices.ContainsFunc(j.Status.Conditions, ended)
}
