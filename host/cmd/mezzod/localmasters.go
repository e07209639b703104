package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/cli"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/sys/ownfolder"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// localPortStep is the distance between the HTTP ports of local masters. The port for Raft is localRaftPort above each.
	localPortStep = 10
	localRaftPort = 3
	// localRestart is how long a local master stays down, so that people can watch the others take over.
	localRestart = 10 * time.Second
)

// localMasters are the flags with which `mezzo local` runs several masters. Each is a child process with the same arguments.
type localMasters struct {
	count int
	// member is the number of the master that this process is, or 0 in the parent.
	member int
}

func addLocalMasters(cmd *cobra.Command) *localMasters {
	l := &localMasters{}
	cmd.Flags().IntVar(&l.count, "masters", 1, "`NUMBER` of masters; several run as separate processes, on every tenth port")
	cmd.Flags().IntVar(&l.member, "member", 0, "")
	_ = cmd.Flags().MarkHidden("member") // the flag exists
	return l
}

func (l *localMasters) check() error {
	if l.count < 1 || l.count > raftstore.MaxMembers || l.member > l.count {
		return cli.UsageError{Err: fmt.Errorf("--masters must be between 1 and %d", raftstore.MaxMembers)}
	}
	return nil
}

func (l *localMasters) run(ctx context.Context, o daemon.Options) error {
	if err := l.check(); err != nil {
		return err
	}
	if l.count == 1 {
		return daemon.RunLocal(ctx, o)
	}
	masters, err := l.settings(o.Settings.Master)
	if err != nil {
		return err
	}
	o.Local = true
	if l.member > 0 {
		o.Settings.Master = masters[l.member-1]
		if log := &o.Settings.Log; log.File != "" { // processes can't share it
			log.File = filepath.Join(filepath.Dir(log.File), fmt.Sprintf("master%d-%s", l.member, filepath.Base(log.File)))
		}
		return runLocalMember(ctx, o)
	}
	log := slog.New(slog.NewTextHandler(o.Stderr, nil))
	if o.Settings.Log.Format == "json" {
		log = slog.New(slog.NewJSONHandler(o.Stderr, nil))
	}
	if err := createLocalCluster(masters, log); err != nil {
		return err
	}
	// The agent ends first, so that it can report how its tasks ended.
	ctx, stopAgent := context.WithCancel(ctx)
	defer stopAgent()
	rest, stopMasters := context.WithCancel(context.WithoutCancel(ctx))
	failures := make([]error, l.count)
	var all sync.WaitGroup
	o.Settings.Agent.Masters = nil
	for i, m := range masters {
		o.Settings.Agent.Masters = append(o.Settings.Agent.Masters, m.Listen)
		all.Go(func() {
			failures[i] = superviseLocalMember(rest, i+1, m.DataDir, log)
			stopAgent()
		})
	}
	log.Info("starting masters", "MEZZO_MASTER", strings.Join(o.Settings.Agent.Masters, ","))
	err = daemon.RunAgent(ctx, o)
	stopMasters()
	all.Wait()
	return errors.Join(err, errors.Join(failures...))
}

// settings derives the settings of each master from the master block.
func (l *localMasters) settings(block *config.Master) (masters []*config.Master, _ error) {
	host, text, _ := net.SplitHostPort(block.Listen)
	port, _ := strconv.Atoi(text)
	if port == 0 || block.Advertise != "" || block.AgentListen != "" || block.RaftListen != "" {
		return nil, errors.New("--masters chooses the masters' addresses: remove advertise, agent_listen and raft_listen, and give listen a fixed port")
	}
	dir := fmt.Sprintf("%s-%d", block.DataDir, l.count) // another number is another cluster
	for i := range l.count {
		m := *block
		m.Listen = net.JoinHostPort(host, strconv.Itoa(port+i*localPortStep))
		m.RaftListen = net.JoinHostPort(host, strconv.Itoa(port+i*localPortStep+localRaftPort))
		m.DataDir, m.RaftKeyFile = filepath.Join(dir, strconv.Itoa(port+i*localPortStep)), filepath.Join(dir, "raft.key")
		masters = append(masters, &m)
	}
	return masters, nil
}

// createLocalCluster creates the masters' key and registries, unless an earlier start has.
func createLocalCluster(masters []*config.Master, log *slog.Logger) error {
	key := masters[0].RaftKeyFile
	if err := ownfolder.Make("the masters' folder", filepath.Dir(key), 0o755); err != nil {
		return err
	}
	if _, err := os.Stat(key); err != nil {
		if err := os.WriteFile(key, []byte(rand.Text()+rand.Text()+"\n"), 0o600); err != nil {
			return fmt.Errorf("create the masters' key: %w", err)
		}
	}
	var all []raftstore.Options
	for _, m := range masters {
		o, err := daemon.RegistryOptions(m, log)
		if err != nil {
			return err
		}
		all = append(all, o)
	}
	err := raftstore.Create(all...)
	if errors.Is(err, raftstore.ErrExists) {
		return raftstore.Resume(all...) // the agent may have had other masters since
	}
	return err
}

// superviseLocalMember runs a master until ctx ends or the master fails. If somebody ends it, it starts it again.
func superviseLocalMember(ctx context.Context, member int, dataDir string, log *slog.Logger) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	for ctx.Err() == nil {
		cmd := exec.CommandContext(ctx, self, append([]string{"--member=" + strconv.Itoa(member)}, os.Args[1:]...)...)
		cmd.Stderr = os.Stderr
		input, err := cmd.StdinPipe()
		if err == nil {
			cmd.Cancel, cmd.WaitDelay = input.Close, localRestart
			err = cmd.Start()
		}
		if err != nil {
			return fmt.Errorf("start master %d: %w", member, err)
		}
		log.Info("master process started", "member", member, "pid", cmd.Process.Pid)
		_ = os.WriteFile(dataDir+".pid", fmt.Appendln(nil, cmd.Process.Pid), 0o600) // the log has it, too
		err = cmd.Wait()
		_ = os.Remove(dataDir + ".pid")
		if ctx.Err() != nil {
			break
		}
		if cmd.ProcessState.ExitCode() > 0 {
			return fmt.Errorf("master %d failed: %w", member, err)
		}
		log.Warn("master process ended; it will be started again", "member", member, "after", localRestart)
		_ = backoff.Sleep(ctx, localRestart)
	}
	return daemon.RemoveSockets(dataDir)
}

// runLocalMember runs a master until SIGTERM, or until the parent closes its input or dies. Ctrl-C is for the parent.
func runLocalMember(ctx context.Context, o daemon.Options) error {
	ctx, stop := signal.NotifyContext(context.WithoutCancel(ctx), syscall.SIGTERM)
	defer stop()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	return daemon.RunMaster(ctx, o)
}
