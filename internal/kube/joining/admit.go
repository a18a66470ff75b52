package joining

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/kube/apiclient"
	"github.com/hactl/hactl/internal/kube/revoke"
)

type signingRequest = certificatesv1.CertificateSigningRequest

// claim is a request for a node's certificate, and what the cluster knows about the token that it came with.
type claim struct {
	request    string // its UID
	commonName string // that it asks for
	node       string // for which the token was made; empty: there is no such token
	usedBy     string // the UID of the request that has used the token; empty: none
	revoked    bool   // that node is
}

// judge returns why the claim is denied, or nil. Kubernetes' signer checks the rest of the request.
func (c claim) judge() error {
	switch {
	case c.node == "":
		return errors.New("its token has expired or was revoked")
	case c.commonName != "system:node:"+c.node:
		return fmt.Errorf("its token is only for node %s", c.node)
	case c.revoked:
		return fmt.Errorf("node %s was revoked", c.node)
	case c.usedBy != "" && c.usedBy != c.request:
		return errors.New("its token has been used")
	}
	return nil
}

// Admit approves or denies the requests that come with a token for one node, until the time lasting has passed. It
// calls decided for each, with the reason of a denial. Several masters can call it at the same time.
//
// Kubernetes cannot do this: its approver and RBAC do not look at the name in a request, and an admission policy
// cannot decode it.
func Admit(ctx context.Context, api *apiclient.Client, lasting time.Duration, decided func(request string, denial error)) error {
	query := url.Values{"fieldSelector": {"spec.signerName=" + certificatesv1.KubeAPIServerClientKubeletSignerName}}
	return reconcile(ctx, api, apiclient.SigningRequests, query, lasting, func(ctx context.Context, r signingRequest) error {
		if len(r.Status.Conditions) > 0 || !slices.Contains(r.Spec.Groups, oneNodeGroup) {
			return nil
		}
		denial, err := spendToken(ctx, api, r)
		if err != nil {
			return fmt.Errorf("check the token of request %s: %w", r.Name, err)
		}
		// A denial is final. A request that is left waiting would be approved by an administrator who approves all.
		decision := object{"type": "Approved", "status": "True", "reason": "HactlApprove", "message": "Its token is for this node."}
		if denial != nil {
			decision = object{"type": "Denied", "status": "True", "reason": "HactlDeny", "message": denial.Error()}
		}
		patch := object{"metadata": object{"resourceVersion": r.ResourceVersion}, "status": object{"conditions": []object{decision}}}
		if err = api.Write(ctx, http.MethodPatch, apiclient.SigningRequests.Named(r.Name)+"/approval", patch, nil); err == nil {
			decided(r.Name, denial)
		}
		return apiclient.Ignore(err, http.StatusConflict, http.StatusNotFound) // another master was faster
	})
}

// spendToken marks the request's token as used by it, or returns why the request is denied. The token stays, because
// the kubelet needs it to fetch the certificate.
func spendToken(ctx context.Context, api *apiclient.Client, r signingRequest) (denial, err error) {
	name := namePrefix + strings.TrimPrefix(r.Spec.Username, "system:bootstrap:")
	for {
		var token corev1.Secret
		if err := apiclient.Ignore(api.Get(ctx, secrets, name, &token), http.StatusNotFound); err != nil {
			return nil, err
		}
		c := claim{request: string(r.UID), commonName: commonName(r), node: token.Annotations[nodeAnnotation], usedBy: token.Annotations[usedAnnotation]}
		if c.revoked, err = Revoked(ctx, api, c.node); err != nil {
			return nil, err
		}
		denial = c.judge()
		if denial != nil || c.usedBy != "" {
			return denial, nil
		}
		mark := object{"resourceVersion": token.ResourceVersion, "annotations": object{usedAnnotation: c.request}}
		if err := api.Patch(ctx, secrets, name, object{"metadata": mark}); !apiclient.Is(err, http.StatusConflict, http.StatusNotFound) {
			return nil, err
		}
	}
}

// commonName returns the name that the certificate would have, or "" if the request is malformed.
func commonName(r signingRequest) string {
	if block, _ := pem.Decode(r.Spec.Request); block != nil {
		if csr, err := x509.ParseCertificateRequest(block.Bytes); err == nil {
			return csr.Subject.CommonName
		}
	}
	return ""
}

// Revoked reports whether hactl cert revoke-node has shut out the node.
func Revoked(ctx context.Context, api *apiclient.Client, node string) (bool, error) {
	err := api.Get(ctx, apiclient.AdmissionPolicies, revoke.PolicyName(node), nil)
	return err == nil, apiclient.Ignore(err, http.StatusNotFound)
}
