package kube

import (
	_ "embed"
	"path/filepath"

	"github.com/hactl/hactl/internal/config/layout"
)

// AuditLog is the API server's audit log. kube-apiserver rotates it itself.
func AuditLog(l layout.Layout) string { return filepath.Join(l.Logs(), "audit.log") }

//go:embed audit-policy.yaml
var auditPolicy []byte
