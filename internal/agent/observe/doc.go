// Package observe has the agent's parts that only watch and record: Units and Backends write events,
// and Trends writes the metrics that the dashboard charts.
package observe
