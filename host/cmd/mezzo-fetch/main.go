// Command mezzo-fetch fetches a task's URIs into its sandbox. The agent starts it before the task, as package fetcher
// describes. It reads what strangers have written, so it first gives up all that it doesn't need: it runs as the task's
// user, sees no other sandbox, and is limited in its memory. With a third argument, it works on container images instead, as
// package image describes. As `mezzo-fetch plugin`, it moves published plugins, as package artifact describes.
// As `mezzo-fetch probe`, it's the program in mezzo doctor's container, as package probe describes.
// As `mezzo-fetch folder`, it reads a container's folder for a new volume.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

func main() {
	serveDoctor(os.Args[1:])
	serveFolder(os.Args[1:])
	if len(os.Args) > 2 {
		serveImage(os.Args[2])
		return
	}
	if len(os.Args) == 2 && os.Args[1] == "plugin" {
		os.Exit(servePlugin())
	}
	var job fetcher.Job
	if err := json.NewDecoder(os.Stdin).Decode(&job); err != nil {
		fmt.Fprintln(os.Stderr, "mezzo-fetch: read the job, which only an agent has:", err)
		os.Exit(1)
	}
	go endWithAgent()
	var last sync.Mutex // never unlocked: there is only one answer
	end := func(err error) {
		last.Lock()
		var answer fetcher.Answer
		if err != nil {
			answer.Error = shortened(err.Error())
			_, answer.NeedsMemory = errors.AsType[memory.TooLowError](err)
		}
		if json.NewEncoder(os.Stdout).Encode(answer) != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	job.Config.Memory.Watch(end)
	end(run(&job))
}

// endWithAgent ends this process when the agent has given up, or is gone.
func endWithAgent() {
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(1)
}

func run(job *fetcher.Job) error {
	// confine may hide the CA's file. Without it, an upload's error says that the certificate's authority is unknown.
	ca, _ := textfile.Read(job.Config.CAFile)
	if err := confine(job); err != nil {
		return fmt.Errorf("confine mezzo-fetch: %w", err)
	}
	access, err := enterView(job)
	if err != nil {
		return fmt.Errorf("enter the task's network: %w", err)
	}
	config := download.Config{Config: job.Config, Access: access, Uploads: uploadTransport(ca, access, job.View.Network != "")}
	// The task's user can't reach the cache, so open the folder before become. It must come after confine, or a file URI could reach the
	// hidden sandboxes through the descriptor.
	sandbox, err := os.OpenRoot(job.Sandbox)
	if err != nil {
		return fmt.Errorf("open the sandbox: %w", err)
	}
	defer sandbox.Close() //nolint:errcheck // nothing is written through it
	if err := become(job.Owner); err != nil {
		return fmt.Errorf("switch to the task's user: %w", err)
	}
	log := os.NewFile(uintptr(job.LogFD), "log")
	for name, value := range job.Environment {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return download.New(config).Fetch(context.Background(), download.Request{URIs: job.URIs, Sandbox: sandbox, Log: log})
}

// shortened keeps an error to a length that fits a status message: a server may have written part of it.
func shortened(text string) string { return display.Excerpt(text, 4096) }
