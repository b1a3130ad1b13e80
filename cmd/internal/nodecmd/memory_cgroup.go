package nodecmd

import (
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// cgroupMemory lowers a cgroup's hard limit to the lowest memory.high of the process's groups. The kernel
// throttles a process above that value, which stalls a node. root is the root of the file system.
func cgroupMemory(root fs.FS, hardLimit memlimit.Provider) memlimit.Provider {
	return func() (uint64, error) {
		limit, err := hardLimit()
		for _, dir := range cgroupDirectories(root) {
			text, _ := fs.ReadFile(root, path.Join(".", dir, "memory.high")) // missing without the memory controller
			high, notNumber := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 63)
			if notNumber == nil && high > 0 && (err != nil || high < limit) {
				limit, err = high, nil
			}
		}
		return limit, err
	}
}

// cgroupDirectories returns the directories of the process's v2 cgroup and of its visible ancestors.
func cgroupDirectories(root fs.FS) (dirs []string) {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // other systems have neither file
	mounts, _ := fs.ReadFile(root, "proc/self/mountinfo")
	_, group, found := strings.Cut("\n"+string(groups), "\n0::")
	if group, _, _ = strings.Cut(group, "\n"); !found || strings.HasPrefix(group, "/..") {
		return nil
	}
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if !strings.Contains(line, " - cgroup2 ") || len(fields) < 5 {
			continue
		}
		subtree, dir := strings.TrimSuffix(fields[3], "/"), fields[4]
		if below, visible := strings.CutPrefix(group+"/", subtree+"/"); visible {
			dirs = append(dirs, dir)
			for name := range strings.FieldsFuncSeq(below, func(r rune) bool { return r == '/' }) {
				dir = path.Join(dir, name)
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}
