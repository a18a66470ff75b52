package monitoring

import (
	"encoding/json"
	"fmt"
	"maps"
)

// panel is one panel of the dashboard.
type panel struct {
	title   string
	style   style
	unit    string
	width   int // in columns, of 24
	queries []query
}

type query struct{ expr, legend string }

// of is the beginning of every selector. The user chooses the cluster with the dashboard's variable.
const of = `job="hactl",cluster="$cluster"`

// panels has the most important ones first. Counts and states are 0, not absent, if nothing answers:
// Grafana would go on showing their last value.
var panels = []panel{
	{"Reachable masters", count, "none", 4, []query{{`sum(max by (master) (up{` + of + `})) or vector(0)`, ""}}},
	{"API servers in use", count, "none", 4, []query{{`max(sum by (master) (hactl_lb_backend_usable{` + of + `})) or vector(0)`, ""}}},
	{"etcd members that see a leader", count, "none", 4, []query{{`sum(etcd_server_has_leader{` + of + `}) or vector(0)`, ""}}},
	{"Who runs what", roles, "none", 12, []query{
		{`max by (program, master) (hactl_lease_holding{` + of + `}) or 0 * max by (program, master) (up{` + of + `,program=~"podmaster@.+"})`,
			"{{program}} {{master}}"},
		{`max by (master) (etcd_server_is_leader{` + of + `}) or 0 * max by (master) (up{` + of + `})`, "etcd's leader {{master}}"},
	}},
	{"Reachable components", answers, "none", 24, []query{{`up{` + of + `}`, "{{master}} {{program}}"}}},
	{"API requests, by code", graph, "reqps", 12, []query{{`sum by (code) (rate(apiserver_request_total{` + of + `}[$__rate_interval]))`, "{{code}}"}}},
	{"API request latency, 99th percentile", graph, "s", 12, []query{
		{`histogram_quantile(0.99, sum by (verb, le) (rate(apiserver_request_duration_seconds_bucket{` + of + `,verb!~"WATCH|CONNECT"}[$__rate_interval])))`,
			"{{verb}}"},
	}},
	{"Connections, by API server", graph, "none", 12, []query{{`sum by (backend) (hactl_lb_backend_connections{` + of + `})`, "{{backend}}"}}},
	{"Balancers' probes", graph, "s", 12, []query{{`max by (backend) (hactl_lb_backend_probe_seconds{` + of + `})`, "{{backend}}"}}},
	{"etcd: disk write latency, 99th percentile", graph, "s", 12, []query{
		{`histogram_quantile(0.99, sum by (master, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{` + of + `}[$__rate_interval])))`, "{{master}}, log"},
		{`histogram_quantile(0.99, sum by (master, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket{` + of + `}[$__rate_interval])))`,
			"{{master}}, database"},
	}},
	{"etcd: size of the database", graph, "bytes", 12, []query{
		{`etcd_mvcc_db_total_size_in_bytes{` + of + `}`, "{{master}}"},
		{`etcd_mvcc_db_total_size_in_use_in_bytes{` + of + `}`, "{{master}}, in use"},
		{`max(etcd_server_quota_backend_bytes{` + of + `})`, "quota"},
	}},
	{"Leader changes seen by etcd's members", graph, "none", 12, []query{
		{`max by (master) (changes(etcd_server_leader_changes_seen_total{` + of + `}[$__rate_interval]))`, "{{master}}"},
	}},
	{"Pods waiting for a node", graph, "none", 12, []query{
		{`sum by (queue) (scheduler_pending_pods{` + of + `} and on (master) hactl_lease_holding{` + of + `,program="podmaster@kube-scheduler"} == 1)`,
			"{{queue}}"},
	}},
	{"Memory", graph, "bytes", 12, []query{{`process_resident_memory_bytes{` + of + `}`, "{{master}} {{program}}"}}},
	{"CPU cores in use", graph, "none", 12, []query{{`rate(process_cpu_seconds_total{` + of + `}[$__rate_interval])`, "{{master}} {{program}}"}}},
}

type object = map[string]any

// style is how a panel is drawn.
type style struct {
	kind           string
	height         int
	instant        bool   // it shows the present only
	field, options object // Grafana's fieldConfig.defaults and options
}

var (
	graph = style{kind: "timeseries", height: 8, field: object{}, options: object{}}
	count = style{
		kind: "stat", height: 4, instant: true,
		field: object{
			"color":      object{"mode": "thresholds"},
			"thresholds": object{"mode": "absolute", "steps": []object{{"color": "red", "value": nil}, {"color": "blue", "value": 1}}},
		},
		options: object{"graphMode": "none", "reduceOptions": object{"calcs": []string{"last"}}},
	}
	answers = states("down", "red", "up", "green")
	roles   = states("no", "transparent", "yes", "green")
)

// states is a timeline of the values 0 and 1, with a word and a color for each. By default, Grafana
// would draw the higher value in red.
func states(zero, zeroColor, one, oneColor string) style {
	field := object{"color": object{"mode": "fixed", "fixedColor": "transparent"}, "custom": object{"spanNulls": false}}
	field["mappings"] = []object{{"type": "value", "options": object{
		"0": object{"index": 0, "text": zero, "color": zeroColor},
		"1": object{"index": 1, "text": one, "color": oneColor},
	}}}
	return style{kind: "state-timeline", height: 8, field: field, options: object{"mergeValues": true, "showValue": "never"}}
}

// board returns the dashboard as JSON that Grafana can import.
func board() ([]byte, error) {
	source := object{"type": "prometheus", "uid": "${source}"}
	var drawn []object
	x, y := 0, 0
	for i, p := range panels {
		field := object{"unit": p.unit, "min": 0}
		maps.Copy(field, p.style.field)
		if x+p.width > 24 {
			x, y = 0, y+8
		}
		var targets []object
		for j, q := range p.queries {
			targets = append(targets, object{
				"refId": string(rune('A' + j)), "datasource": source, "expr": q.expr, "legendFormat": q.legend,
				"instant": p.style.instant, "range": !p.style.instant,
			})
		}
		drawn = append(drawn, object{
			"id": i + 1, "title": p.title, "type": p.style.kind, "options": p.style.options, "datasource": source, "targets": targets,
			"gridPos":     object{"x": x, "y": y, "w": p.width, "h": p.style.height},
			"fieldConfig": object{"defaults": field, "overrides": []object{}},
		})
		x += p.width
	}
	text, err := json.MarshalIndent(object{
		"uid": "hactl", "title": "hactl", "schemaVersion": 39, "editable": true, "refresh": "30s",
		"time": object{"from": "now-6h", "to": "now"}, "panels": drawn,
		"templating": object{"list": []object{
			{"name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus"},
			{"name": "cluster", "label": "Cluster", "type": "query", "datasource": source, "refresh": 1,
				"query": object{"query": `label_values(up{job="hactl"}, cluster)`, "refId": "cluster"}},
		}},
	}, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("render %s: %w", BoardFile, err)
	}
	return append(text, '\n'), nil
}
