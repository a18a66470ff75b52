package process

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
)

// scanBelow lists at least the descendants of pid. It is for callers with a deadline: scan takes the
// longer the more processes the machine has.
func scanBelow(pid int) ([]stat, error) {
	for range 3 {
		if all, err := walk(pid, childLists); err == nil {
			return all, nil
		}
	}
	return scan() // they keep changing, or the kernel lacks CONFIG_PROC_CHILDREN
}

// walk lists the descendants of pid, or fails. The kernel skips a child if one before it in the list is
// reaped meanwhile (get_children_pid in fs/proc/array.c), and a process that ends moves its children to
// another list. So each list must be the same after the walk below it as before.
func walk(pid int, lists func(pid int) (map[string]string, error)) ([]stat, error) {
	before, err := lists(pid)
	if err != nil {
		return nil, err
	}
	var all []stat
	for _, list := range before {
		for field := range strings.FieldsSeq(list) {
			child, err := strconv.Atoi(field)
			if err != nil {
				return nil, err
			}
			s, err := readProcess(child)
			if err != nil {
				return nil, err
			}
			below, err := walk(child, lists)
			if err != nil {
				return nil, err
			}
			all = append(append(all, s), below...)
		}
	}
	if after, err := lists(pid); err != nil || !maps.Equal(before, after) {
		return nil, errors.Join(errors.New("the children have changed"), err)
	}
	return all, nil
}

// childLists returns the PIDs of each thread's children, as the kernel prints them.
func childLists(pid int) (map[string]string, error) {
	dir := "/proc/" + strconv.Itoa(pid) + "/task/"
	threads, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	lists := make(map[string]string, len(threads))
	for _, thread := range threads {
		list, err := os.ReadFile(dir + thread.Name() + "/children")
		if err != nil {
			return nil, err
		}
		lists[thread.Name()] = string(list)
	}
	return lists, nil
}

// DescendantStopped reports whether a signal has stopped a descendant of this process.
func DescendantStopped() bool {
	self := os.Getpid()
	all, _ := scanBelow(self)
	return slices.ContainsFunc(descendants(all, func(s stat) bool { return s.PPID == self }), func(s stat) bool { return s.State == 'T' })
}
