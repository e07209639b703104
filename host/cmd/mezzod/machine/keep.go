package machine

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/encoding/envfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/internal/sys/diskguard"
)

const (
	// maxBackups is a week of backups at the default interval.
	maxBackups = 14
	// backupName is the time layout of a backup's name, and backupPattern matches such names.
	backupName, backupPattern = "cluster-20060102-150405.backup", "cluster-????????-??????.backup"
)

// errPostponed means that the cluster can't give a backup now, as during an election or an upgrade.
var errPostponed = errors.New("waiting for the cluster")

// kept is the content of last.json, which describes the latest backup.
type kept struct {
	replica.BackupReport

	// Keys is a hash of the key file. After that file has changed, people may no longer have the key that opens the backup.
	Keys string `json:"keys"`
	// Repository is a hash of the key file and the file with restic's variables, once the backup was sent.
	Repository string `json:"repository,omitempty"`
}

func (m *Machine) backupDir() string { return filepath.Join(m.data, "backups") }

// KeepBackup backs up the cluster on the machine of the master with a configuration file, if that is due. It also sends the backup to
// restic, if the configuration says so.
func KeepBackup(ctx context.Context, file string) replica.BackupReport {
	ctx, cancel := context.WithTimeout(ctx, 6*time.Hour)
	defer cancel()
	settings, err := config.LoadUnlocked(file) // no plugin runs here, and during an upgrade the lock file may not match them yet
	if err != nil {
		return withError(replica.BackupReport{}, err)
	}
	var last kept
	m, err := OfAgent(file)
	if err == nil {
		err = m.keepBackup(ctx, settings.Master, &last)
	}
	if interval := settings.Master.BackupInterval; last.File != "" {
		last.Deadline = last.Taken.Add(interval + min(interval, time.Hour))
	}
	return withError(last.BackupReport, err)
}

func withError(report replica.BackupReport, err error) replica.BackupReport {
	if err != nil {
		report.Reason, report.Failed = display.Ends(err.Error(), 1<<10), !errors.Is(err, errPostponed)
	}
	return report
}

// keepBackup leaves the description of the latest good backup in last, also if it fails.
func (m *Machine) keepBackup(ctx context.Context, conf *config.Master, last *kept) error {
	keys, err := os.ReadFile(m.keyFile())
	if err != nil {
		return err
	}
	lastFile := filepath.Join(m.backupDir(), "last.json")
	text, _ := os.ReadFile(lastFile) // if it's missing or damaged, a backup is due
	if json.Unmarshal(text, last) != nil || last.Keys != hashOf(keys) || !exists(last.File) {
		*last = kept{}
	}
	if time.Since(last.Taken).Abs() >= conf.BackupInterval { // Abs, because the clock may have been set back
		made, err := m.addBackup(ctx, conf.BackupSize, last.File)
		if err != nil {
			return err
		}
		*last = kept{BackupReport: made, Keys: hashOf(keys)}
		if err := writeJSON(lastFile, last); err != nil {
			return err
		}
	}
	if conf.BackupResticFile == "" {
		return nil
	}
	variables, err := os.ReadFile(conf.BackupResticFile)
	if err != nil || last.Repository == hashOf(keys, variables) {
		return err
	}
	if err := sendToRestic(ctx, last.File, variables, conf.BackupResticRetention); err != nil {
		return fmt.Errorf("send the backup to the repository of %s: %w", conf.BackupResticFile, err)
	}
	last.Repository, last.Restic = hashOf(keys, variables), conf.BackupResticFile
	return writeJSON(lastFile, last)
}

func writeJSON(path string, value any) error {
	text, _ := json.Marshal(value) // can't fail for this package's types
	return writeFile(path, text, 0o600)
}

func hashOf(texts ...[]byte) string { return fmt.Sprintf("%x", sha256.Sum256(slices.Concat(texts...))) }

// addBackup makes a backup, which gets its name only once it has passed the checks of a restore. Half of the room is for the new
// backup, and half for the earlier ones. So the previous backup can always stay until the new one is good.
func (m *Machine) addBackup(ctx context.Context, room int64, previous string) (made replica.BackupReport, _ error) {
	r, err := m.load()
	if err != nil || r == nil {
		return made, cmp.Or(err, errNotFromInit)
	}
	c, err := m.keyClient(r)
	if err != nil {
		return made, err
	}
	defer c.Close()
	if err := os.MkdirAll(m.backupDir(), 0o700); err != nil {
		return made, err
	}
	if err := m.dropBackups(room/2, previous); err != nil {
		return made, err
	}
	partial, err := createPartial(filepath.Join(m.backupDir(), "next"))
	if err != nil {
		return made, err
	}
	made.Taken = time.Now().UTC()
	made.File = filepath.Join(m.backupDir(), made.Taken.Format(backupName))
	err = atomicfile.StreamThrough(partial, made.File, func(io.Writer) error {
		w := &boundedFile{file: partial, guard: diskguard.New(partial), room: room / 2}
		if err := new(Saved).write(ctx, c, w); err != nil {
			return cmp.Or(w.err, fmt.Errorf("%w: %w", errPostponed, err))
		}
		_, err := Source{File: partial.Name(), KeyFile: m.keyFile()}.open()
		return err
	})
	if err != nil {
		return made, err
	}
	return made, atomicfile.SyncDir(m.backupDir())
}

// dropBackups deletes the oldest backups until the rest fit into room, and take no more than the disk has to spare. It never deletes the
// newest one, nor the one at the path previous.
func (m *Machine) dropBackups(room int64, previous string) (err error) {
	free, margin := diskguard.Space(m.backupDir())
	if margin > 0 {
		room = min(room, free-margin)
	}
	names, _ := fs.Glob(os.DirFS(m.backupDir()), backupPattern) // the pattern is valid
	slices.Reverse(names)
	for n, name := range names {
		path := filepath.Join(m.backupDir(), name)
		if info, err := os.Stat(path); err == nil {
			room -= info.Size()
		}
		if n > 0 && path != previous && (room < 0 || n >= maxBackups-1) {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

// boundedFile stops a backup that would exceed its room or fill the disk. It remembers its error, which isn't the cluster's fault.
type boundedFile struct {
	file  *os.File
	guard *diskguard.Guard
	room  int64
	err   error
}

// Write implements io.Writer.
func (b *boundedFile) Write(data []byte) (n int, _ error) {
	b.room -= int64(len(data))
	switch {
	case b.room < 0:
		b.err = errors.New("the backup needs more than half of backup_size; raise that setting of the masters")
	case b.guard.Take(len(data), 0) != nil:
		b.err = fmt.Errorf("the disk with %s has no room for the backup", filepath.Dir(b.file.Name()))
	default:
		n, b.err = b.file.Write(data)
	}
	return n, b.err
}

// sendToRestic stores a file as a snapshot, and forgets this machine's snapshots that are older than retention. It doesn't create the
// repository, because two masters that did so at once could damage it.
func sendToRestic(ctx context.Context, path string, variables []byte, retention time.Duration) error {
	values, err := envfile.Parse(variables)
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	environment, hidden := os.Environ(), []string{}
	for name, value := range values {
		environment = append(environment, name+"="+value)
		if len(value) > 3 { // any value may be a secret, so messages get its name
			hidden = append(hidden, value, "$"+name)
		}
	}
	host, _ := os.Hostname() // OfAgent has checked this
	for _, arguments := range [][]string{
		{"unlock"}, // removes only the locks of processes that have ended
		{"backup", "--host", host, "--tag=mezzo-cluster", "--stdin", "--stdin-filename=cluster.backup"},
		{"forget", "--host", host, "--tag=mezzo-cluster", "--prune", fmt.Sprintf("--keep-within=%.0fh", retention.Hours())},
	} {
		// There is no cache, because the master's systemd unit hides the home folder.
		cmd := exec.CommandContext(ctx, "restic", append(arguments, "--no-cache", "--quiet")...)
		cmd.Env, cmd.Stdin, cmd.SysProcAttr, cmd.WaitDelay = environment, file, childAttributes(), time.Second
		if out, err := cmd.CombinedOutput(); err != nil {
			message := strings.NewReplacer(hidden...).Replace(string(out))
			return fmt.Errorf("restic %s: %w: %s", arguments[0], err, strings.Join(strings.Fields(message), " "))
		}
	}
	return nil
}
