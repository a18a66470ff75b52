package stored

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	cbor "k8s.io/apimachinery/pkg/runtime/serializer/cbor/direct"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/test/must"
)

func TestKeysAndTheirNames(t *testing.T) {
	for _, c := range []struct{ key, kind, namespace, word, also, not string }{
		{"deployments/shop/web", "Deployment", "shop", "deployment/web", "deploy Deployments.apps deployments.v1.apps deploy.app", "deployment.batch"},
		{"services/specs/shop/web", "Service", "shop", "service/web", "svc services.v1.", "endpoints service.serving.knative.dev"},
		{"services/endpoints/shop/web", "Endpoints", "shop", "endpoints/web", "ep", "service"},
		{"serving.knative.dev/services/shop/web", "Service", "shop", "service.serving.knative.dev/web", "services.serving.knative.dev service.serving services.v1beta1.serving.knative.dev", "service svc service.knative"},
		{"minions/w1", "Node", "", "node/w1", "no nodes", "minions"},
		{"controllers/shop/old", "ReplicationController", "shop", "replicationcontroller/old", "rc", "rs"},
		{"ingress/shop/web", "Ingress", "shop", "ingress/web", "ing ingresses.networking.k8s.io", "ingressclass"},
		{"networkpolicies/shop/web", "NetworkPolicy", "shop", "networkpolicy/web", "netpol", "policy"},
		{"secrets/shop/db", "", "shop", "secrets/db", "secret", "cm"},
		{"example.com/mice/a", "Mouse", "", "mice.example.com/a", "mice", "mice.example.org"},
		{"example.com/gateways/shop/a", "Gateway", "shop", "gateway.example.com/a", "gateway", "gate"},
		{"apiextensions.k8s.io/customresourcedefinitions/mice.example.com", "CustomResourceDefinition", "", "customresourcedefinition/mice.example.com", "crd", "mice"},
	} {
		k, ok := ParseKey(c.key)
		if !ok || k.Namespace != c.namespace || k.Word(c.kind) != c.word {
			t.Errorf("%s is %+v, called %s", c.key, k, k.Word(c.kind))
		}
		matches := func(text, namespace string) bool {
			sel, err := ParseSelector(text, namespace)
			return err == nil && sel.Matches(k)
		}
		if !matches(c.word, "shop") || matches(c.word+"x", "shop") || matches(c.word, "other") != (c.namespace == "") {
			t.Errorf("%s does not select exactly %s", c.word, c.key)
		}
		for word := range strings.FieldsSeq(c.also + " " + c.not) {
			if want := strings.Contains(" "+c.also+" ", " "+word+" "); matches(word, "") != want {
				t.Errorf("does %s select %s? Want %v", word, c.key, want)
			}
		}
	}
	for _, key := range []string{"", "health", "masterleases/10.0.0.1", "ranges/serviceips", "services/specs", "example.com/mice", "pods//a", "pods/a/b/c"} {
		if k, ok := ParseKey(key); ok {
			t.Errorf("%q is %+v", key, k)
		}
	}
}

func TestWhichTypeANameMeans(t *testing.T) {
	types := Types{"mice.a.io": {"mouse", "sc"}, "mice.a.io.test": nil, "storageclasses": nil, "ingresses": nil, "ingresses.networking.knative.dev": nil, "rats.v1.a.io": nil, "novelties": nil}
	for word, want := range map[string]string{
		"mouse": "mice.a.io", "mice.a.io": "mice.a.io", "mice.v2.a.io": "mice.a.io", "mice.a.io.t": "mice.a.io.test", "sc": "storageclasses", "sc.a": "mice.a.io",
		"ingress.networking": "ingresses", "rats.v1.a.io": "rats.v1.a.io", "novelty": "novelties", "mouse.b": "", "deplyoment": "",
	} {
		sel := Selector{Type: word, Types: types}
		for name := range types {
			resource, group, _ := strings.Cut(name, ".")
			if sel.Matches(Key{Group: group, Resource: resource}) != (name == want) || sel.Known() != (want != "") {
				t.Errorf("%s is wrong about %s; want %q", word, name, want)
			}
		}
	}
}

// service returns a stored Service, with more bytes in its spec and in its status.
func service(t testing.TB, spec, status []byte) []byte {
	var raw []byte
	for i, part := range [][]byte{
		must.Get((&metav1.ObjectMeta{Name: "web", UID: "u1"}).Marshal())(t), append(must.Get((&corev1.ServiceSpec{ClusterIP: "10.96.0.9"}).Marshal())(t), spec...), status,
	} {
		raw = protowire.AppendBytes(protowire.AppendTag(raw, protowire.Number(i+1), protowire.BytesType), part)
	}
	return append([]byte(protobufMagic), must.Get((&runtime.Unknown{APIVersion: "v1", Kind: "Service", Raw: raw}).Marshal())(t)...)
}

const serviceAsJSON = `{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web", "uid": "u1"}, "spec": {"clusterIP": "10.96.0.9"}}`

func encodings(t testing.TB) [][]byte {
	o, _, err := Decode([]byte(serviceAsJSON))
	must.Do(t, err)
	asCBOR := must.Get(cbor.Marshal(o.Object))(t)
	return [][]byte{service(t, nil, nil), []byte(serviceAsJSON), append([]byte(cborMagic), asCBOR...)}
}

func TestEveryEncodingIsRead(t *testing.T) {
	for _, value := range encodings(t) {
		o, complete, err := Decode(value)
		if err != nil || !complete || o.GetKind() != "Service" || !reflect.DeepEqual(o.Object["spec"], map[string]any{"clusterIP": "10.96.0.9"}) {
			t.Errorf("%q is %v (%v, %v)", value, o, complete, err)
		}
		if m, err := Metadata(value); err != nil || m.Kind != "Service" || m.UID != "u1" {
			t.Errorf("%q has the metadata %v (%v)", value, m, err)
		}
	}
}

func TestANewerFieldIsNoticed(t *testing.T) {
	field := func(value string) []byte {
		return protowire.AppendString(protowire.AppendTag(nil, 999, protowire.BytesType), value)
	}
	for _, c := range []struct {
		spec, status []byte
		complete     bool
	}{{field("new"), nil, false}, {field(""), nil, true}, {nil, field("new"), true}} {
		if _, complete, err := Decode(service(t, c.spec, c.status)); err != nil || complete != c.complete {
			t.Errorf("%+v: complete is %v (%v)", c, complete, err)
		}
	}
}

func TestADefinitionIsConverted(t *testing.T) {
	decode := func(version, spec string) map[string]any {
		text := must.Get(yaml.YAMLToJSON([]byte("{apiVersion: apiextensions.k8s.io/" + version + ", kind: CustomResourceDefinition, spec: " + spec + "}")))(t)
		o, _, err := Decode(text)
		must.Do(t, err)
		return o.Object
	}
	got := decode("v1beta1", `{version: a, preserveUnknownFields: false, validation: {openAPIV3Schema: {type: object}}, additionalPrinterColumns: [{JSONPath: .x}],
  versions: [{name: a, subresources: {status: {}}}, {name: b}], conversion: {strategy: Webhook, webhookClientConfig: {url: u}, conversionReviewVersions: [v1]}}`)
	const shared = "schema: {openAPIV3Schema: {type: object}}, additionalPrinterColumns: [{jsonPath: .x}]"
	want := decode("v1", `{versions: [{name: a, subresources: {status: {}}, `+shared+`}, {name: b, `+shared+`}],
  conversion: {strategy: Webhook, webhook: {clientConfig: {url: u}, conversionReviewVersions: [v1]}}}`)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

// A damaged value gives an object, or an error that does not quote it.
func TestDamagedValues(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		for _, value := range encodings(t) {
			value[random.IntN(len(value))] = byte(random.Uint32())
			value = value[:len(value)-random.IntN(2)*random.IntN(len(value))]
			_, merr := Metadata(value)
			o, _, err := Decode(value)
			if (err == nil) != (o != nil) || err != nil && strings.Contains(err.Error(), "10.96") || merr != nil && strings.Contains(merr.Error(), "10.96") {
				t.Fatalf("%q: %v, %v, %v", value, o, err, merr)
			}
		}
	}
}
