// Package observe has the agent's parts that only watch and record: Units and Backends write events,
// Trends writes the metrics that the dashboard charts, and Addons exports the add-ons' states.
package observe
