package addon

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/hactl/hactl/internal/addons/manifest"
)

// fieldPath finds the fields in the API server's refusals: `spec.replicas: Invalid value` from validation,
// `.spec.replica: field not declared in schema` from server-side apply, and `unknown field "spec.x"`.
var fieldPath = regexp.MustCompile(`(\.?[a-zA-Z][\w.\-/]*(?:\[[^\]]*\][\w.\-/]*)*): ` +
	`(?:Invalid value|Required value|Unsupported value|Duplicate value|Forbidden|Not found|Too long|Too many|` +
	`field not declared|expected |duplicate entries|element \d)` +
	`|unknown field "([^"]+)"`)

// goValue is how server-side apply prints a value of the wrong type.
var goValue = regexp.MustCompile(`&value\.valueUnstructured\{Value:(.*)\}`)

// locate turns the API server's refusal of an object into a fault for each field that it is about. createNamespace
// tells the user how to have a missing namespace created.
func locate(o manifest.Object, reason, createNamespace string) (faults manifest.Faults) {
	matches := fieldPath.FindAllStringSubmatchIndex(reason, -1)
	for i, m := range matches {
		end := len(reason)
		if i+1 < len(matches) {
			end = matches[i+1][0]
		}
		message := goValue.ReplaceAllString(strings.Trim(reason[m[0]:end], "., \n"), "$1")
		if strings.Count(message, "]") > strings.Count(message, "[") { // the end of the server's list
			i := strings.LastIndex(message, "]")
			message = message[:i] + message[i+1:]
		}
		faults = append(faults, o.Fault(reason[max(m[2], m[4]):max(m[3], m[5])], message))
	}
	switch { // these name no field
	case faults != nil:
	case strings.Contains(reason, "has no kind"):
		faults = append(faults, o.Fault("kind", reason))
	case reason == fmt.Sprintf("namespaces %q not found", o.GetNamespace()):
		faults = append(faults, o.Fault("metadata.namespace", reason+": add it to the manifests, or "+createNamespace))
	case strings.Contains(reason, "illegal base64"):
		eachString(o.Object, "", func(path, text string) {
			encoded := strings.HasPrefix(path, "data.") || strings.HasPrefix(path, "binaryData.")
			if _, err := base64.StdEncoding.DecodeString(text); err != nil && encoded {
				faults = append(faults, o.Fault(path, path+" is not base64"))
			}
		})
	case strings.Contains(reason, "quantities must match") || strings.Contains(reason, "quantity's suffix"):
		eachString(o.Object, "", func(path, text string) {
			if _, err := resource.ParseQuantity(text); err != nil && quantityPath.MatchString(path) {
				faults = append(faults, o.Fault(path, fmt.Sprintf("%s: %q is not a quantity, such as 500m, 2 or 1Gi", path, text)))
			}
		})
	}
	if faults == nil {
		return manifest.Faults{o.Fault("", reason)}
	}
	slices.SortStableFunc(faults, func(a, b manifest.Fault) int { return a.Line - b.Line })
	return faults
}

var quantityPath = regexp.MustCompile(`\.(limits|requests|hard|capacity)\.|\.sizeLimit$`)

// eachString calls f for the strings below value, which is at path.
func eachString(value any, path string, f func(path, text string)) {
	switch v := value.(type) {
	case string:
		f(strings.TrimPrefix(path, "."), v)
	case []any:
		for i, item := range v {
			eachString(item, fmt.Sprintf("%s[%d]", path, i), f)
		}
	case map[string]any:
		for key, item := range v {
			eachString(item, path+"."+key, f)
		}
	}
}
