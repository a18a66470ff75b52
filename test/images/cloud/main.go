// Command cloud is upstream's cloud controller manager, for a cloud that is a ConfigMap: kube-system/instances has an
// instance under the name of each node. The entries of changed-instances override these, and an empty one is gone.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	cloudprovider "k8s.io/cloud-provider"
	"k8s.io/cloud-provider/app"
	"k8s.io/cloud-provider/app/config"
	"k8s.io/cloud-provider/names"
	"k8s.io/cloud-provider/options"
	"k8s.io/component-base/cli"
	"k8s.io/component-base/cli/flag"
	"k8s.io/klog/v2"
)

func main() {
	o, err := options.NewCloudControllerManagerOptions()
	if err != nil {
		klog.Fatal(err)
	}
	start := func(c *config.CompletedConfig) cloudprovider.Interface { return cloud{c.Client} }
	command := app.NewCloudControllerManagerCommand(o, start, app.DefaultInitFuncConstructors, names.CCMControllerAliases(), flag.NamedFlagSets{}, wait.NeverStop)
	os.Exit(cli.Run(command))
}

// cloud has nothing but instances.
type cloud struct{ api kubernetes.Interface }

func (cloud) Initialize(cloudprovider.ControllerClientBuilder, <-chan struct{}) {}
func (cloud) LoadBalancer() (cloudprovider.LoadBalancer, bool)                  { return nil, false }
func (cloud) Instances() (cloudprovider.Instances, bool)                        { return nil, false }
func (c cloud) InstancesV2() (cloudprovider.InstancesV2, bool)                  { return c, true }
func (cloud) Zones() (cloudprovider.Zones, bool)                                { return nil, false }
func (cloud) Clusters() (cloudprovider.Clusters, bool)                          { return nil, false }
func (cloud) Routes() (cloudprovider.Routes, bool)                              { return nil, false }
func (cloud) ProviderName() string                                              { return "lab" }
func (cloud) HasClusterID() bool                                                { return true }
func (cloud) InstanceShutdown(context.Context, *corev1.Node) (bool, error)      { return false, nil }

func (c cloud) InstanceExists(ctx context.Context, n *corev1.Node) (bool, error) {
	_, err := c.InstanceMetadata(ctx, n)
	if errors.Is(err, cloudprovider.InstanceNotFound) {
		return false, nil
	}
	return true, err
}

// InstanceMetadata does not take a new instance for the one that had its name before.
func (c cloud) InstanceMetadata(ctx context.Context, n *corev1.Node) (instance *cloudprovider.InstanceMetadata, err error) {
	all := map[string]string{}
	for _, name := range []string{"instances", "changed-instances"} {
		if m, err := c.api.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{}); err == nil {
			maps.Copy(all, m.Data)
		} else if len(all) == 0 || !apierrors.IsNotFound(err) {
			return nil, err
		}
	}
	text := all[n.Name]
	if text == "" {
		return nil, cloudprovider.InstanceNotFound
	}
	if err := json.Unmarshal([]byte(text), &instance); err != nil {
		return nil, err
	}
	if n.Spec.ProviderID != "" && n.Spec.ProviderID != instance.ProviderID {
		return nil, cloudprovider.InstanceNotFound
	}
	return instance, nil
}
