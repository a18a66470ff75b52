// Package eviction says at which free space the kubelet evicts pods, so that hactl's own files stay clear of that.
package eviction

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/base/ondisk"
)

// Settings are a KubeletConfiguration.
type Settings map[string]any

// defaults is the kubelet's DefaultEvictionHard (pkg/kubelet/eviction).
var defaults = map[string]string{"memory.available": "100Mi", "nodefs.available": "10%", "imagefs.available": "15%"}

// Hard returns below how many bytes of the capacity the kubelet evicts pods at once. As in the kubelet, an
// evictionHard of the user's replaces all defaults, unless it is to be merged.
func (s Settings) Hard(signal string, capacity uint64) uint64 {
	text := s.value("evictionHard", signal)
	if defaultsApply := s["evictionHard"] == nil || s["mergeDefaultEvictionSettings"] == true; text == "" && defaultsApply {
		text = defaults[signal]
	}
	return bytesOf(text, capacity)
}

// Bytes returns a quantity in one of the maps, such as kubeReserved; 0: it is not set.
func (s Settings) Bytes(field, key string, capacity uint64) uint64 {
	return bytesOf(s.value(field, key), capacity)
}

func (s Settings) value(field, key string) string {
	values, _ := s[field].(map[string]any)
	text, _ := values[key].(string)
	return text
}

// bytesOf returns 0 for an invalid quantity, which the kubelet reports itself.
func bytesOf(text string, capacity uint64) uint64 {
	if number, relative := strings.CutSuffix(text, "%"); relative {
		if percent, err := strconv.ParseFloat(number, 64); err == nil && percent > 0 && percent < 100 { // 100% turns it off, too
			return uint64(float64(capacity) * percent / 100)
		}
		return 0
	}
	q, err := resource.ParseQuantity(text)
	if err != nil {
		return 0
	}
	return uint64(max(q.Value(), 0))
}

var containerdRoot = regexp.MustCompile(`(?m)^root\s*=\s*["'](/[^"']*)`)

// ImageDir returns where the container runtime has its images, on the machine whose files are below root.
func ImageDir(root string) string {
	text, _ := os.ReadFile(root + "/etc/containerd/config.toml") // without it, the default applies
	if m := containerdRoot.FindSubmatch(text); m != nil {
		return string(m[1])
	}
	if ondisk.Exists(root + "/etc/crio") {
		return "/var/lib/containers/storage"
	}
	return "/var/lib/containerd"
}

// maxMargin limits the hundredth of a disk that stays free above the threshold, for what pods write meanwhile.
const maxMargin = 1 << 30

// Reserve returns how many bytes must stay free on dir's disk for this machine's kubelet. It is 0 if the machine is
// no node, or the kubelet does not watch that disk.
func Reserve(dir string) int64 {
	s, nodeDir, isNode := kubelet()
	var fs unix.Statfs_t
	if !isNode || unix.Statfs(dir, &fs) != nil {
		return 0
	}
	var signals []string
	for signal, watched := range map[string]string{"nodefs.available": nodeDir, "imagefs.available": ImageDir("")} {
		if device(watched) == device(dir) {
			signals = append(signals, signal)
		}
	}
	return s.Reserve(fs.Blocks*uint64(fs.Bsize), signals...)
}

// Room returns how many bytes are free on dir's disk beyond its Reserve, if it has one.
func Room(dir string) (room int64, watched bool) {
	var fs unix.Statfs_t
	reserve, err := Reserve(dir), unix.Statfs(dir, &fs)
	return int64(fs.Bavail)*int64(fs.Bsize) - reserve, err == nil && reserve > 0
}

// Reserve returns how many bytes must stay free on a disk to which the signals refer.
func (s Settings) Reserve(capacity uint64, signals ...string) int64 {
	var threshold uint64
	for _, signal := range signals {
		threshold = max(threshold, s.Hard(signal, capacity), s.Bytes("evictionSoft", signal, capacity))
	}
	if threshold == 0 {
		return 0
	}
	return int64(threshold + min(capacity/100, maxMargin))
}

// ClusterFile has the thresholds that cluster.yaml gives this node, if there are any.
const ClusterFile = "/etc/hactl/eviction.yaml"

// kubelet returns the kubelet's settings, and a directory on its disk. Sandboxes hide its own directory, which has
// the pods' Secrets. They see the files with the user's settings.
func kubelet() (s Settings, dir string, isNode bool) {
	dir = "/var/lib/kubelet"
	text, err := os.ReadFile(dir + "/config.yaml")
	isNode = err == nil || ondisk.Exists("/etc/kubernetes/kubelet.conf")
	if err != nil {
		dir = filepath.Dir(dir)
		text, _ = os.ReadFile(ClusterFile)
		_ = yaml.Unmarshal(text, &s)
		text, _ = os.ReadFile("/etc/hactl/kubelet.yaml")
	}
	_ = yaml.Unmarshal(text, &s) // without settings, the defaults apply
	return s, dir, isNode
}

// device returns the disk on which path is, or would be created.
func device(path string) uint64 {
	var st unix.Stat_t
	for unix.Stat(path, &st) != nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return uint64(st.Dev)
}
