//go:build linux

// Package clock changes the wall clock of single processes. Hosts in the lab share the kernel's
// clock, and time namespaces cannot change the wall clock.
//
// Programs read the time with a function that the kernel maps into each process (the vDSO). The
// package replaces the process's copy with one that asks the kernel and adds an offset. Programs
// that the process starts have the right time again.
package clock

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"os"
	"runtime"
	"time"
)

// Clocks are the clocks of several processes. Only one goroutine may use it.
type Clocks struct{ moved map[int]moved }

type moved struct {
	vdso  uint64 // changes when the process executes another program
	ahead time.Duration
}

// Move sets how far the wall clock of a process is ahead of the machine's, in whole seconds. It is
// cheap if nothing has to change.
func (c *Clocks) Move(pid int, ahead time.Duration) error {
	base, err := vdso(pid)
	if err != nil {
		return err
	}
	now := moved{base, ahead}
	if c.moved[pid] == now {
		return nil
	}
	if err := patch(pid, base, ahead); err != nil {
		if current, _ := vdso(pid); current != base { // it has ended or executed another program meanwhile
			return c.Move(pid, ahead)
		}
		return err
	}
	if c.moved == nil {
		c.moved = map[int]moved{}
	}
	c.moved[pid] = now
	return nil
}

// patch replaces clock_gettime in the vDSO at base.
func patch(pid int, base uint64, ahead time.Duration) error {
	code, err := clockGettime(int32(ahead / time.Second))
	if err != nil {
		return err
	}
	mem, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer mem.Close()
	at, err := symbol(mem, base, "__vdso_clock_gettime")
	if err != nil {
		return err
	}
	if _, err := mem.WriteAt(code, at); err != nil {
		return fmt.Errorf("write its vDSO: %w", err)
	}
	return nil
}

// vdso returns the address of the vDSO: AT_SYSINFO_EHDR in the auxiliary vector.
func vdso(pid int) (uint64, error) {
	aux, err := os.ReadFile(fmt.Sprintf("/proc/%d/auxv", pid))
	if err != nil {
		return 0, err
	}
	const sysinfoEHDR = 33
	for ; len(aux) >= 16; aux = aux[16:] {
		if binary.NativeEndian.Uint64(aux) == sysinfoEHDR {
			return binary.NativeEndian.Uint64(aux[8:]), nil
		}
	}
	return 0, fmt.Errorf("its vDSO: %w", os.ErrNotExist) // as in the middle of an exec
}

func symbol(mem *os.File, base uint64, name string) (int64, error) {
	image := make([]byte, 4*os.Getpagesize())
	n, err := mem.ReadAt(image, int64(base))
	if n < os.Getpagesize() {
		return 0, fmt.Errorf("read its vDSO: %d bytes: %w", n, err)
	}
	file, err := elf.NewFile(bytes.NewReader(image[:n]))
	if err != nil {
		return 0, fmt.Errorf("its vDSO: %w", err)
	}
	symbols, err := file.DynamicSymbols()
	if err != nil {
		return 0, fmt.Errorf("its vDSO: %w", err)
	}
	for _, s := range symbols {
		if s.Name == name {
			return int64(base + s.Value), nil
		}
	}
	return 0, fmt.Errorf("its vDSO has no %s", name)
}

// clockGettime returns the new function in machine code: it makes the system call, and adds the
// offset to the seconds of the wall clock.
func clockGettime(seconds int32) ([]byte, error) {
	if runtime.GOARCH != "amd64" {
		return nil, fmt.Errorf("not written for %s", runtime.GOARCH)
	}
	code := []byte{
		0xb8, 228, 0, 0, 0, // mov eax, SYS_clock_gettime
		0x0f, 0x05, // syscall
		0x85, 0xff, // test edi, edi: CLOCK_REALTIME is 0
		0x75, 0x07, // jne over the next
		0x48, 0x81, 0x06, 0, 0, 0, 0, // add qword ptr [rsi], seconds
		0xc3, // ret
	}
	binary.LittleEndian.PutUint32(code[14:], uint32(seconds))
	return code, nil
}
