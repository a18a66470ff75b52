package whole

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/addons/builtin"
	"github.com/hactl/hactl/test/hostcluster"
)

// SearchLogs returns the fields of up to 1000 lines that a LogsQL query finds in the logging add-on's store.
func (c *Cluster) SearchLogs(ctx context.Context, query string) (lines []map[string]string, err error) {
	text, err := c.forwarded(ctx, builtin.LoggingNamespace, "store", "/select/logsql/query?limit=1000&query="+url.QueryEscape(query))
	for dec := json.NewDecoder(bytes.NewReader(text)); err == nil && dec.More(); {
		lines = append(lines, nil)
		err = dec.Decode(&lines[len(lines)-1])
	}
	return lines, err
}

// Sample is the current value of a series.
type Sample struct {
	Labels map[string]string
	Value  float64
}

// QueryMetrics returns the monitoring add-on's answer to a PromQL query for a vector.
func (c *Cluster) QueryMetrics(ctx context.Context, query string) (samples []Sample, err error) {
	text, err := c.forwarded(ctx, builtin.MonitoringNamespace, "prometheus", "/api/v1/query?query="+url.QueryEscape(query))
	if err != nil {
		return nil, err
	}
	var answer struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any // the time, and the value as a string
			}
		}
	}
	if err := json.Unmarshal(text, &answer); err != nil {
		return nil, err
	}
	for _, r := range answer.Data.Result {
		value, err := strconv.ParseFloat(fmt.Sprint(r.Value[1]), 64)
		if err != nil {
			return nil, err
		}
		samples = append(samples, Sample{r.Metric, value})
	}
	return samples, nil
}

// forwarded gets a page of a Service's port "http" as a user does, through kubectl port-forward.
func (c *Cluster) forwarded(ctx context.Context, namespace, service, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	master, err := c.Master(ctx)
	if err != nil {
		return nil, err
	}
	h, err := c.Named(master)
	if err != nil {
		return nil, err
	}
	// kubectl ends with its standard input, whatever becomes of this process.
	cmd, err := c.Command(ctx, master, "bash", "-c", `exec 3<&0; "$@" 2>&1 & { cat <&3; kill $!; } >/dev/null 2>&1 & wait -n`, "-",
		hostcluster.Kubectl, "--kubeconfig", adminConf, "-n", namespace, "port-forward", fmt.Sprint("--address=", h.Address()), "service/"+service, ":http")
	if err != nil {
		return nil, err
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	defer func() { _, _ = in.Close(), cmd.Wait() }()
	first, _ := bufio.NewReader(out).ReadString('\n')
	port := regexp.MustCompile(`^Forwarding from \S+:(\d+) `).FindStringSubmatch(first)
	if port == nil {
		return nil, fmt.Errorf("kubectl port-forward to %s: %s", service, first)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(fmt.Sprint(h.Address()), port[1])+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := (&http.Transport{DialContext: c.DialContext, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", service, resp.Status, text)
	}
	return text, err
}
