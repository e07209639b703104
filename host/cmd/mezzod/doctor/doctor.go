// Package doctor checks whether a machine can run a configuration, and whether a cluster keeps its teams apart. It says how to fix
// what's wrong. The checks change nothing, except for a Trial, which cleans up after itself. Only the command line imports doctor.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/jobsconfig"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/internal/encoding/shell"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
)

// State is a finding's severity.
type State string

// The states of a finding. Warning means that the daemon runs, but that something is slower, less safe or unavailable.
const (
	OK      State = "ok"
	Warning State = "warning"
	Error   State = "error"
)

// Finding is one result of a check.
type Finding struct {
	Check  string `json:"check"`
	State  State  `json:"state"`
	Detail string `json:"detail"`
	// Fix is a shell command to run as root. If no command can fix the problem, Fix helps to diagnose it, and Detail says what to do.
	Fix string `json:"fix,omitempty"`
}

// Run checks this machine against a configuration file. It contacts only the masters and registries named in the file,
// plus any extra registries in the last argument.
func Run(ctx context.Context, file string, more []string) []Finding {
	if jobsconfig.Is(file) {
		return append(named("configuration", checkScheduler(ctx, file)), checkMachine(ctx, file, &config.Settings{})...)
	}
	s, err := config.Load(file)
	if err != nil {
		fix := ""
		if errors.Is(err, fs.ErrNotExist) {
			fix = "mezzo doctor FILE    # such as configs/local.hcl in a checkout"
		}
		return named("configuration", []Finding{failure(fix, "%v\nThe other checks need a configuration.", err)})
	}
	all := slices.Concat(named("configuration", checkConfiguration(ctx, file, s)), named("folders", checkFolders(s)), checkMachine(ctx, file, s))
	if s.Agent != nil {
		all = append(all, named("registries", checkRegistries(ctx, &s.Agent.Images, more))...)
		all = append(all, checkMasters(ctx, s.Agent)...)
	}
	return all
}

func checkConfiguration(ctx context.Context, file string, s *config.Settings) []Finding {
	warnings, plugins, err := daemon.Validate(ctx, s)
	var found []Finding
	for _, w := range slices.Concat(s.Warnings, warnings) {
		found = append(found, warning("", "%s", w))
	}
	if err != nil {
		fix := ""
		if lock := "mezzo plugin lock"; strings.Contains(err.Error(), lock) {
			fix = lock + " " + shell.Word(file)
		}
		found = append(found, failure(fix, "%v", err))
	}
	if err := daemon.CheckRuntime(s); err != nil {
		found = append(found, failure("make install    # in a checkout; or reinstall the package", "%v", err))
	}
	return orOK(found, "%s is valid; plugins checked: %d", file, plugins)
}

func checkScheduler(ctx context.Context, file string) (found []Finding) {
	report, err := jobsconfig.Inspect(ctx, file)
	for _, w := range report.Warnings {
		found = append(found, warning("", "%s", w))
	}
	if err = errors.Join(err, report.Err()); err != nil {
		found = append(found, failure("", "%v", err))
	}
	return orOK(found, "%s is valid for the job scheduler", file)
}

// checkFolders reports data folders that other users can write to, because a daemon would refuse to use them.
func checkFolders(s *config.Settings) (found []Finding) {
	var folders []string
	if s.Master != nil {
		folders = append(folders, s.Master.DataDir)
	}
	if s.Agent != nil {
		folders = append(folders, s.Agent.WorkDir)
	}
	for _, folder := range folders {
		if err := ownfolder.Check(folder); err == nil || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		switch info, err := os.Stat(folder); {
		case err != nil:
			found = append(found, failure("ls -ld "+shell.Word(folder), "%v", err))
		case info.Mode()&0o002 != 0:
			found = append(found, failure(fmt.Sprintf("chmod 711 %s && ls -lA %[1]s", shell.Word(folder)),
				"all users can write to %s, so they could take over Mezzo; use another folder, or if only Mezzo uses this one, "+
					"change its mode and remove what they have put there", folder))
		default:
			found = append(found, warning("ls -ld "+shell.Word(folder),
				"%s belongs to another user; that's fine if the daemon runs as that user, and otherwise it won't start", folder))
		}
	}
	return orOK(found, "other users can't write to %s", strings.Join(folders, " or "))
}

func named(check string, found []Finding) []Finding {
	for i := range found {
		found[i].Check = check
	}
	return found
}

func orOK(found []Finding, format string, args ...any) []Finding {
	if len(found) > 0 {
		return found
	}
	return []Finding{fine(format, args...)}
}

func fine(format string, args ...any) Finding {
	return Finding{State: OK, Detail: fmt.Sprintf(format, args...)}
}

func warning(fix, format string, args ...any) Finding {
	return Finding{State: Warning, Detail: fmt.Sprintf(format, args...), Fix: fix}
}

func failure(fix, format string, args ...any) Finding {
	return Finding{State: Error, Detail: fmt.Sprintf(format, args...), Fix: fix}
}
