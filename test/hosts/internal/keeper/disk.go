package keeper

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/test/hosts/internal/wire"
)

// routed extends the unit that gives a host its address. The machine's kernel may lack IPv6.
const routed = `[Service]
ExecStart=/bin/ip route replace default via %s
ExecStart=-/bin/ip address replace %s/64 dev host0 nodad
ExecStart=-/bin/ip route replace default via %s
`

// makeDisk mounts the host's disk: an overlay that keeps the host's own files above the base tree.
func (m *machine) makeDisk() error {
	var names strings.Builder
	names.WriteString("127.0.0.1 localhost\n::1 localhost\n")
	fmt.Fprintf(&names, "%s %s\n", wire.Address(0), wire.Observer)
	for _, h := range m.plan.Hosts {
		fmt.Fprintf(&names, "%s %s\n", h.Address, h.Name)
	}
	dirs := []string{"upper/etc", "work", "root"}
	for _, v := range m.plan.Volumes {
		dirs = append(dirs, "volumes"+v)
	}
	etc := map[string]string{
		"hostname":   m.Name + "\n",
		"hosts":      names.String(),
		"machine-id": m.machineID() + "\n",
		"hactl-lab":  fmt.Sprintf("ADDRESS=%s/%d\nMAC=%s\n", m.Address, wire.Network().Bits(), wire.MAC(m.Address)),
	}
	if m.plan.Routed {
		const dropIns = "systemd/system/lab-network.service.d"
		gateway := wire.Address(0)
		dirs = append(dirs, "upper/etc/"+dropIns)
		etc[dropIns+"/routed.conf"] = fmt.Sprintf(routed, gateway, wire.IPv6(m.Address), wire.IPv6(gateway))
		etc["resolv.conf"] = fmt.Sprintf("nameserver %s\n", gateway)
	}
	if len(m.plan.Environment) > 0 {
		dirs = append(dirs, "upper/etc/systemd/system.conf.d")
		etc["systemd/system.conf.d/lab.conf"] = "[Manager]\nDefaultEnvironment=" + strings.Join(m.plan.Environment, " ") + "\n"
	}
	for _, dir := range dirs {
		if err := os.MkdirAll(filepath.Join(m.dir, dir), 0o755); err != nil {
			return fmt.Errorf("disk of %s: %w", m.Name, err)
		}
	}
	for name, content := range etc {
		if err := os.WriteFile(filepath.Join(m.dir, "upper/etc", name), []byte(content), 0o644); err != nil {
			return fmt.Errorf("disk of %s: %w", m.Name, err)
		}
	}
	options := fmt.Sprintf("lowerdir=%s,upperdir=%[2]s/upper,workdir=%[2]s/work", treePath, m.dir)
	if m.plan.NoSync {
		options += ",volatile"
	}
	if err := unix.Mount("overlay", m.root(), "overlay", 0, options); err != nil {
		return fmt.Errorf("disk of %s: mount overlay: %w", m.Name, err)
	}
	return nil
}

// erase powers the host off, and gives it a new disk.
func (m *machine) erase(ctx context.Context) error {
	if err := m.powerOff(ctx); err != nil {
		return err
	}
	m.power.Lock()
	defer m.power.Unlock()
	if m.current() != nil {
		return fmt.Errorf("erase %s: it was powered on meanwhile", m.Name)
	}
	if err := unix.Unmount(m.root(), unix.MNT_DETACH); err != nil {
		return fmt.Errorf("erase %s: unmount overlay: %w", m.Name, err)
	}
	for _, dir := range []string{"upper", "work", "volumes"} {
		if err := os.RemoveAll(filepath.Join(m.dir, dir)); err != nil {
			return fmt.Errorf("erase %s: %w", m.Name, err)
		}
	}
	return m.makeDisk()
}

func (m *machine) root() string { return filepath.Join(m.dir, "root") }

// machineID is the same in each lab, as a snapshot's disks expect.
func (m *machine) machineID() string {
	sum := sha256.Sum256([]byte(m.Name))
	return hex.EncodeToString(sum[:16])
}

// nspawnArgs returns the command line of the host's container.
func (m *machine) nspawnArgs() []string {
	args := []string{
		"--quiet", "--settings=no", "--register=no", "--keep-unit", "--boot", "--notify-ready=yes",
		"--directory=" + m.root(), "--machine=" + m.Name, "--hostname=" + m.Name, "--uuid=" + m.machineID(),
		"--network-bridge=" + wire.Bridge, "--console=read-only", "--link-journal=no", "--resolv-conf=off", "--timezone=off",
	}
	for i, b := range m.plan.Binds {
		option := "--bind-ro="
		if b.Writable {
			option = "--bind="
		}
		args = append(args, option+filepath.Join(bindsPath, strconv.Itoa(i))+":"+b.Target)
	}
	for _, v := range m.plan.Volumes {
		args = append(args, "--bind="+filepath.Join(m.dir, "volumes", v)+":"+v)
	}
	return append(args, m.plan.NspawnArgs...)
}

func (m *machine) console() string { return filepath.Join(m.dir, "console") }

func (m *machine) consoleTail() string {
	data, _ := os.ReadFile(m.console())
	return string(data[max(0, len(data)-2000):])
}
