package podwait

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// kubeletJournal returns the kubelet's recent lines. It repeats a failed sandbox every few seconds.
func kubeletJournal(ctx context.Context) string {
	out, _ := exec.CommandContext(ctx, "journalctl", "-u", "kubelet", "-o", "cat", "--since", "-1min", "-n", "300").Output() // it only explains
	return string(out)
}

// machineLogs are the logs of this machine.
type machineLogs struct {
	journal func() string
	podLogs string
}

// sandboxFailure matches the kubelet's line. klog quotes a value, or frames one that has several lines.
var sandboxFailure = regexp.MustCompile(`"CreatePodSandbox for pod failed" err=("(?:[^"\\\n]|\\.)*"|<\n(?:\t.*\n)* >) pod="([^"]*)"`)

func (m machineLogs) sandboxError(p *corev1.Pod) (last string) {
	for _, match := range sandboxFailure.FindAllStringSubmatch(m.journal(), -1) {
		if match[2] == p.Namespace+"/"+p.Name {
			last = match[1]
		}
	}
	if text, err := strconv.Unquote(last); err == nil {
		return text
	}
	return strings.Trim(last, "<> \t\n")
}

func (m machineLogs) lastLine(p *corev1.Pod, c corev1.ContainerStatus) string {
	f, err := os.Open(filepath.Join(m.podLogs, fmt.Sprintf("%s_%s_%s", p.Namespace, p.Name, p.UID), c.Name, fmt.Sprintf("%d.log", c.RestartCount)))
	if err != nil {
		return ""
	}
	defer f.Close()
	const limit = 1000
	_, _ = f.Seek(-limit, io.SeekEnd) // it fails for a shorter file
	end, _ := io.ReadAll(io.LimitReader(f, limit))
	text := strings.TrimSpace(string(end))
	if fields := strings.SplitN(text[strings.LastIndexByte(text, '\n')+1:], " ", 4); len(fields) == 4 { // time, stream, tag, text
		return fields[3]
	}
	return ""
}
