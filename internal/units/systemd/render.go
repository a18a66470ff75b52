package systemd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/units"
)

// Options apply to all units of a host.
type Options struct {
	// Version is systemd's major version; 0 means an old one. From 254 on, the pauses between
	// restarts increase a little.
	Version int
	// NoUserNamespaces means that the kernel has none (see the function of that name), so units
	// must not use them.
	NoUserNamespaces bool
	// SELinux means that the kernel has an SELinux policy, under which systemd cannot hide sockets.
	SELinux bool
	// Local means that the units' files are on this machine, so their owners and modes can be looked at.
	Local bool
	// Fingerprint identifies everything else that affects the running unit, such as the part of
	// the configuration that its program reads. If it changes, so does the file. systemd ignores
	// it. Empty: none.
	Fingerprint string
	// Target is the target that starts the unit. Empty: multi-user.target.
	Target string
}

var unitName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9:_.\\-]*(@[A-Za-z0-9:_.\\-]+)?$`)

// FileName returns the name of a unit's file: a name without a type is that of a service.
func FileName(unit string) string {
	switch filepath.Ext(unit) {
	case ".service", ".socket", ".target", ".timer":
		return unit
	}
	return unit + ".service"
}

// Render returns the unit file of u, or all errors if it cannot be written as a unit file.
func Render(u units.Unit, box Sandbox, opt Options) ([]byte, error) {
	r := &renderer{unit: u.Name}
	if !unitName.MatchString(u.Name) {
		r.fault("not a unit's name")
	}
	if len(u.Exec) == 0 || !filepath.IsAbs(u.Exec[0]) {
		r.fault("exec: %q does not begin with an absolute path", u.Exec)
	}
	box.fit(u, opt)
	r.header(rendered+" Add a drop-in instead: systemctl edit "+FileName(u.Name), u.Description)
	r.set("Documentation", "https://github.com/hactl/hactl")
	r.set("Wants", "network-online.target")
	after := "network-online.target time-sync.target"
	for _, name := range u.After {
		after += " " + FileName(name)
	}
	r.set("After", after)
	r.set("StartLimitIntervalSec", "0")
	r.partOf(opt.Target)
	r.section("Service")
	r.lifecycle(u, box, opt)
	r.resources(box)
	r.confine(u, box, opt)
	r.section("Install")
	target := cmp.Or(opt.Target, "multi-user.target")
	r.words("WantedBy", false, target)
	if opt.Fingerprint != "" || len(box.Creates)+len(box.Aside) > 0 {
		r.section("X-Hactl")
		r.giveBack(box)
	}
	if opt.Fingerprint != "" {
		r.words("Fingerprint", false, opt.Fingerprint)
	}
	return r.result()
}

// renderer collects the lines of a unit file, and errors.
type renderer struct {
	unit string
	out  bytes.Buffer
	errs []error
}

func (r *renderer) fault(format string, args ...any) {
	r.errs = append(r.errs, fmt.Errorf("unit %q: %w", r.unit, fmt.Errorf(format, args...)))
}

// result returns the file, or all errors.
func (r *renderer) result() ([]byte, error) {
	if err := errors.Join(r.errs...); err != nil {
		return nil, err
	}
	return r.out.Bytes(), nil
}

// header begins a file, and its section Unit.
func (r *renderer) header(comment, description string) {
	r.comment(comment)
	r.section("Unit")
	r.text("Description", description)
}

func (r *renderer) comment(s string) { fmt.Fprintf(&r.out, "# %s\n", s) }

func (r *renderer) section(name string) { fmt.Fprintf(&r.out, "\n[%s]\n", name) }

// set writes a value that needs no quoting.
func (r *renderer) set(key, value string) { fmt.Fprintf(&r.out, "%s=%s\n", key, value) }

func (r *renderer) on(keys ...string) {
	for _, k := range keys {
		r.set(k, "yes")
	}
}

// span writes a duration. Negative ones are errors.
func (r *renderer) span(key string, d time.Duration) {
	if d < 0 {
		r.fault("%s: %v is negative", key, d)
	}
	r.set(key, seconds(d))
}

// seconds formats d for systemd, in seconds or milliseconds.
func seconds(d time.Duration) string {
	if d%time.Second == 0 {
		return strconv.FormatInt(int64(d/time.Second), 10)
	}
	return strconv.FormatInt(max(d.Milliseconds(), 1), 10) + "ms"
}

// lifecycle writes how the unit starts, is watched, stops and restarts.
func (r *renderer) lifecycle(u units.Unit, box Sandbox, opt Options) {
	if u.Notify {
		r.set("Type", "notify")
	} else {
		r.set("Type", "exec")
	}
	if u.Notify || u.WatchdogSec != 0 {
		r.set("NotifyAccess", "main")
	}
	r.set("TimerSlackNSec", seconds(units.TimerSlack))
	if box.Needs != "" {
		r.words("ExecStartPre", true, "-+/bin/mkdir", "-p", box.Needs)
	}
	// A sandbox can only hide what exists, and the runtime may start later. Under SELinux, /run is empty anyway.
	if !opt.SELinux && slices.Contains(box.Hidden, Hidden{Path: containerdRun}) {
		r.words("ExecStartPre", true, "-+/bin/mkdir", "-p", "-m", "0711", containerdRun, crioRun) // containerd's own mode
		r.words("ExecStartPre", true, "-+/bin/mkdir", "-p", "-m", "0700", nriRun)
	}
	if len(box.Prepare) > 0 {
		r.words("ExecStartPre", true, append([]string{"-+" + box.Prepare[0]}, box.Prepare[1:]...)...)
	}
	r.words("ExecStart", true, box.command(u.Exec...)...)
	if box.Stdin != "" {
		r.text("StandardInput", "file:"+box.Stdin)
		r.set("StandardOutput", "journal") // systemd 240 would make it a copy of the input
	}
	if box.ReloadSignal != "" {
		r.set("ExecReload", "/bin/kill -s "+box.ReloadSignal+" $MAINPID")
	}
	if strings.HasPrefix(u.Name, podmasters) && len(u.Exec) > 0 {
		// Releases the lock if podmaster was killed. It does not matter if this fails.
		stopped := box.command(u.Exec[0], "__stopped")
		r.words("ExecStopPost", true, append([]string{"-" + stopped[0]}, stopped[1:]...)...)
	}
	if box.Data != "" && box.User != "" {
		command := giveBackCommand(box)
		r.words("ExecStopPost", true, append([]string{"-+" + command[0]}, command[1:]...)...)
	}
	for _, kv := range u.Env {
		if k, _, ok := strings.Cut(kv, "="); !ok || k == "" {
			r.fault("env: %q is not KEY=value", kv)
		}
		r.words("Environment", false, kv)
	}
	if u.WatchdogSec != 0 {
		r.span("WatchdogSec", u.WatchdogSec)
		r.set("WatchdogSignal", "SIGKILL")
	}
	r.set("Restart", "always")
	if box.FDStore {
		r.set("RestartKillSignal", "SIGUSR2")
		r.set("FileDescriptorStoreMax", "1")
	}
	if box.NewCommand {
		r.set("RestartPreventExitStatus", "2")
		r.set("Environment", "GOTRACEBACK=crash") // or a panic would have that status, too
	}
	if box.SocketUnit != "" {
		// Its clients wait at the socket. With any other time, systemd may take 250 ms longer. Only
		// one that ends by itself pauses: it may be unable to start. (+: a sandbox for this command
		// would take 100 ms, also after a SIGKILL.)
		r.set("RestartSec", "0")
		r.words("ExecStopPost", true, "-+/bin/sh", "-c", `test "$SERVICE_RESULT" != exit-code || sleep 0.5`)
	} else {
		r.set("RestartSec", "100ms")
	}
	if opt.Version >= 254 && box.SocketUnit == "" {
		// Short, because systemd counts all restarts since the last start command, however long ago
		// they were: a program that fails once a month would always be back late.
		r.set("RestartSteps", "3")
		r.set("RestartMaxDelaySec", "500ms")
	}
	if u.StartTimeout != 0 {
		r.span("TimeoutStartSec", u.StartTimeout)
	}
	if u.StopTimeout != 0 {
		r.span("TimeoutStopSec", u.StopTimeout)
	}
	// The main process stops its children itself. Any that are left are killed.
	r.set("KillMode", "mixed")
	if box.Children {
		r.set("OOMPolicy", "continue")
	}
	if box.SocketUnit != "" {
		r.set("Sockets", box.SocketUnit)
	}
	if u.LogFile != "" {
		if !filepath.IsAbs(u.LogFile) {
			r.fault("logFile: %q is not an absolute path", u.LogFile)
		}
		// Not quoted, because the path is the rest of the line.
		r.text("StandardOutput", "append:"+u.LogFile)
		r.text("StandardError", "append:"+u.LogFile)
	}
}

func (r *renderer) resources(box Sandbox) {
	r.set("LimitNOFILE", "1048576")
	r.set("TasksMax", "infinity")
	if box.MemoryMax != "" {
		r.text("MemoryMax", box.MemoryMax)
	}
	if box.Nice != 0 {
		r.set("Nice", strconv.Itoa(box.Nice))
		if box.Nice < 0 {
			r.set("IOSchedulingClass", "best-effort")
			r.set("IOSchedulingPriority", "2")
		}
	}
	if box.OOMScoreAdjust != 0 {
		r.set("OOMScoreAdjust", strconv.Itoa(box.OOMScoreAdjust))
	}
}

// confine writes the unit's restrictions.
func (r *renderer) confine(u units.Unit, box Sandbox, opt Options) {
	r.set("UMask", "0077")
	r.user(u, box)
	r.on("NoNewPrivileges", "LockPersonality")
	if !box.JIT {
		r.on("MemoryDenyWriteExecute")
	}
	if box.Namespaces {
		r.set("RestrictNamespaces", "net")
	} else {
		r.on("RestrictNamespaces")
	}
	r.on("RestrictRealtime", "RestrictSUIDSGID")
	r.on("PrivateDevices", "PrivateMounts", "ProtectClock", "ProtectControlGroups", "ProtectHostname",
		"ProtectKernelLogs", "ProtectKernelModules", "ProtectKernelTunables")
	if box.SystemBus {
		r.comment("It calls systemd and looks at the other units' processes.")
		r.set("ProtectProc", "default")
	} else {
		if !opt.NoUserNamespaces && !box.RawNetwork && !box.Namespaces && !box.hostUsers {
			r.on("PrivateUsers")
		}
		if box.Children && box.User != "" {
			r.comment("It must find all its descendants, also those that it may not trace.")
			r.set("ProtectProc", "default")
		} else {
			r.set("ProtectProc", "invisible")
		}
	}
	paths := uses(u, box)
	if !slices.ContainsFunc(paths, inTmp) {
		r.on("PrivateTmp")
	}
	switch home := slices.ContainsFunc(paths, under("/home", "/root", "/run/user")); {
	case !home:
		r.on("ProtectHome")
	case !box.NetworkMounts:
		r.set("ProtectHome", "read-only")
	}
	r.protectSystem(box)
	if len(box.ReadWrite) > 0 {
		optional := make([]string, 0, len(box.ReadWrite))
		for _, p := range box.ReadWrite {
			if !filepath.IsAbs(p) {
				r.fault("readWrite: %q is not an absolute path", p)
			}
			optional = append(optional, "-"+p)
		}
		r.words("ReadWritePaths", false, optional...)
	}
	if opt.SELinux && slices.Contains(box.Hidden, Hidden{Path: privateSocket}) {
		r.hideUnderSELinux(u, box, paths)
	} else {
		r.hide(u, box)
	}
	if box.Memory != "" {
		// Half of the memory is the kernel's default limit, but systemd's is a tenth.
		r.words("TemporaryFileSystem", false, box.Memory+":mode=0700,size=50%")
		r.comment("It is to stay in memory.")
		r.set("MemorySwapMax", "0")
	}
	r.directories(box)
	r.comment("Netlink is how Go lists the host's addresses.")
	r.set("RestrictAddressFamilies", "AF_INET AF_INET6 AF_UNIX AF_NETLINK")
	if box.RawNetwork {
		r.set("RestrictAddressFamilies", "AF_PACKET")
	}
	r.set("SystemCallArchitectures", "native")
	r.set("SystemCallFilter", "@system-service")
	r.set("SystemCallFilter", "~@privileged @resources")
	if box.Chown {
		r.set("SystemCallFilter", "@chown")
	}
	r.set("SystemCallErrorNumber", "EPERM")
}

// protectSystem makes the system's directories read-only, except those that contain one of Destinations:
// such a destination may be new, or on a share, and a separate mount for it would look like its own
// file system.
func (r *renderer) protectSystem(box Sandbox) {
	if !box.NetworkMounts {
		r.set("ProtectSystem", "strict")
		return
	}
	var readOnly []string
	full := []string{"/usr", "/boot", "/efi", "/etc"}
	for _, dir := range full {
		if !slices.ContainsFunc(box.Destinations, under(dir)) {
			readOnly = append(readOnly, "-"+dir)
		}
	}
	switch len(readOnly) {
	case len(full):
		r.set("ProtectSystem", "full")
	case 0:
	default:
		r.words("ReadOnlyPaths", false, readOnly...)
	}
}

// hide hides files from the unit, except those that its command line or environment names.
func (r *renderer) hide(u units.Unit, box Sandbox) {
	var paths, optional []string
	for _, h := range box.Hidden {
		if !filepath.IsAbs(h.Path) {
			r.fault("hidden: %q is not an absolute path", h.Path)
		}
		named := func(arg string) bool {
			indirectly := h.Via != "" && names(arg, h.Via)
			return names(arg, h.Path) || indirectly
		}
		if !slices.ContainsFunc(slices.Concat(u.Exec, u.Env), named) && !under(paths...)(h.Path) {
			paths, optional = append(paths, h.Path), append(optional, "-"+h.Path)
		}
	}
	if len(paths) > 0 {
		r.words("InaccessiblePaths", false, optional...)
	}
}

// pathsIn returns the arguments, and their parts that may be paths, as in --flag=/a,/b.
func pathsIn(args []string) (paths []string) {
	for _, arg := range args {
		paths = append(paths, strings.FieldsFunc(arg, func(r rune) bool { return r == '=' || r == ',' })...)
	}
	return paths
}

// names reports whether an argument contains the path, or one below it.
func names(arg, path string) bool {
	for {
		i := strings.Index(arg, path)
		if i < 0 {
			return false
		}
		arg = arg[i+len(path):]
		if arg == "" || strings.ContainsRune("/,;: '\"", rune(arg[0])) {
			return true
		}
	}
}

// under returns a function that reports whether a path is in one of the directories.
func under(dirs ...string) func(path string) bool {
	return func(path string) bool {
		return slices.ContainsFunc(dirs, func(f string) bool { return path == f || strings.HasPrefix(path, f+"/") })
	}
}

// partOf makes a unit stop and restart together with the target, which by itself only starts it.
// Because of the order, the target waits for the unit when it stops, but not when it starts.
func (r *renderer) partOf(target string) {
	if target != "" {
		r.words("PartOf", false, target)
		r.words("After", false, target)
	}
}

// RenderSocket returns the socket unit that keeps a service's listeners open while the service
// restarts. If there is a target, it stops together with it. Each address is HOST:PORT; an empty
// host means all addresses. A single address can also be the path of a Unix socket for root.
func RenderSocket(unit, description, target string, addresses ...string) ([]byte, error) {
	r := &renderer{unit: unit}
	if !unitName.MatchString(unit) {
		r.fault("not a unit's name")
	}
	if len(addresses) == 0 {
		r.fault("no address to listen on")
	}
	r.header(rendered+" Add a drop-in instead: systemctl edit "+unit+".socket", description)
	r.partOf(target)
	r.section("Socket")
	if len(addresses) == 1 && filepath.IsAbs(addresses[0]) {
		r.text("ListenStream", addresses[0])
		r.set("SocketMode", "0600")
	} else {
		r.listenTCP(addresses)
	}
	r.section("Install")
	r.set("WantedBy", "sockets.target")
	return r.result()
}

func (r *renderer) listenTCP(addresses []string) {
	for _, a := range addresses {
		host, port, err := net.SplitHostPort(a)
		n, perr := strconv.ParseUint(port, 10, 16)
		switch {
		case err != nil || perr != nil || n == 0, host != "" && net.ParseIP(host) == nil:
			r.fault("listen: %q is not ADDRESS:PORT", a)
		case host == "":
			r.set("ListenStream", port)
		default:
			r.set("ListenStream", a)
		}
	}
	r.set("Backlog", "4096")
	r.on("NoDelay")
	r.comment("The address may come later than the socket.")
	r.on("FreeBind")
}
