//go:build e2e

package applier

import (
	"strings"

	"github.com/hactl/hactl/internal/addons"
)

const strictCRD = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: widgets.NS.test}, spec: {group: NS.test, scope: Namespaced,
  names: {kind: Widget, plural: widgets}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, required: [spec], properties: {
    spec: {type: object, required: [size, colour], properties: {
      size: {type: integer, format: int32, minimum: 1},
      colour: {type: string, enum: [red, blue], default: red},
      ratio: {type: number, format: percent},
      port: {x-kubernetes-int-or-string: true, format: int-or-string, anyOf: [{type: integer}, {type: string}]},
      address: {type: string, oneOf: [{format: ipv4}, {format: ipv6}]},
      at: {type: string, format: date-time},
      note: {type: string, nullable: true},
      limits: {type: object, default: {}, properties: {count: {type: integer, enum: [1, 2], default: 2}}},
      labels: {type: object, additionalProperties: {type: string}},
      parts: {type: array, items: {type: object, required: [name], properties: {name: {type: string, pattern: '^[a-z]+$'}}}},
      bare: {type: object},
      free: {type: object, x-kubernetes-preserve-unknown-fields: true, properties: {inner: {type: object, properties: {a: {type: string}}}}},
      template: {type: object, x-kubernetes-embedded-resource: true, properties: {spec: {type: string}}}}}}}}}]}}`

func widgetWith(fields string) string {
	return strings.Replace(widget, "}}", "}, spec: {"+fields+"}}", 1)
}

// A custom resource gets the same answer before its CRD exists as the server gives afterwards.
func comingCRD(w *world) {
	faults := map[string]string{ // empty: it is valid
		widgetWith("size: 1"): "",
		widgetWith("size: 1, at: null, labels: null, parts: null"):                                     "",
		widgetWith("size: 1, colour: null, note: null, limits: null"):                                  "",
		widgetWith("size: 1, ratio: 1, port: 80, address: 10.0.0.1, at: '2026-01-01T00:00:00Z'"):       "",
		widgetWith("size: 1, ratio: 0.5, port: http, address: '::1', parts: [{name: a}]"):              "",
		widgetWith("size: 1, free: {x: 1, inner: {b: 1}}, labels: {a: b}"):                             "",
		widgetWith("size: 1, template: {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: empty}"): "",
		widget:                                                          "spec: Required value",
		widgetWith("colour: blue"):                                      "spec.size: Required value",
		widgetWith("size: 0"):                                           "spec.size: Invalid value: should be greater than or equal to 1",
		widgetWith("size: big"):                                         "spec.size: Invalid value: must be of type integer",
		widgetWith("size: 1, colour: green"):                            "spec.colour: Invalid value",
		widgetWith("size: 1, color: red"):                               ".spec.color: field not declared in schema",
		widgetWith("size: null"):                                        "spec.size: Required value",
		widgetWith("size: 1, at: noon"):                                 "spec.at: Invalid value",
		widgetWith("size: 1, port: true"):                               "spec.port: Invalid value",
		widgetWith("size: 1, labels: {a: 1}"):                           "spec.labels.a: Invalid value",
		widgetWith("size: 1, parts: [{name: A}]"):                       "spec.parts[0].name: Invalid value",
		widgetWith("size: 1, parts: [{nam: a}]"):                        ".spec.parts[0].nam: field not declared in schema",
		strings.Replace(widgetWith("size: 1"), "name: w", "name: W", 1): "metadata.name: Invalid value",
		strings.Replace(widgetWith("size: 1"), "/v1", "/v2", 1):         "has no kind Widget",
	}
	for resource, fault := range faults {
		if c := w.diff(managed, strictCRD, resource)[1]; (c.Action == Refused) != (fault != "") || !strings.Contains(c.Reason, fault) {
			w.Errorf("%s: %s (%s), want %q", resource, c.Action, c.Reason, fault)
		}
	}
	w.want("x", strictCRD, widgetWith("size: 1, labels: null"))
	w.expect("x", addons.Ready)
	for resource, fault := range faults {
		resource = strings.Replace(resource, "name: w,", "name: other,", 1)
		if c := w.diff(managed, strictCRD, resource)[1]; (c.Action == Refused) != (fault != "") || fault == "" && c.Reason != "" {
			w.Errorf("the server: %s: %s (%s), want %q", resource, c.Action, c.Reason, fault)
		}
	}

	wider := strings.Replace(strictCRD, "bare:", "depth: {type: integer}, bare:", 1)
	w.equal("a field that the CRD gains", w.diff(managed, wider, widgetWith("size: 1, depth: 1"))[1].Action, Update)
	w.equal("a field that it does not gain", w.diff(managed, wider, widgetWith("size: 1, dept: 1"))[1].Action, Refused)

	broken := strings.NewReplacer("widget", "gadget", "Widget", "Gadget", "bare: {type: object}", "bare: {$ref: '#/a'}")
	w.equal("a broken CRD", w.diff(managed, broken.Replace(strictCRD), broken.Replace(widgetWith("size: 1, bare: {}")))[0].Action, Refused)
}
