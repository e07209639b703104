package scheduler

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// surveyImages asks agents which images the running instances have, for as long as their versions lack digests. Those are mostly
// versions that an earlier release has stored.
func (s *session) surveyImages(ctx context.Context) error {
	for pause := (backoff.Backoff{First: usageInterval / 5, Last: 6 * usageInterval}); ; {
		if err := pause.Wait(ctx); err != nil {
			return err
		}
		state := s.team.State()
		jobs, agents := unpinnedIn(state)
		running := imagesOn(ctx, s.team.Masters, state.Framework, agents)
		for _, name := range jobs {
			s.post(func() { s.core.Surveyed(name, running) })
		}
	}
}

// unpinnedIn returns the jobs that run an image whose digest they lack, and those instances' IDs by agent.
func unpinnedIn(state *job.State) (jobs []string, agents map[string]map[string]bool) {
	agents = map[string]map[string]bool{}
	for _, j := range state.Jobs() {
		found := false
		for i := range state.InstancesFrom(j.Name, 0) {
			if len(j.Unpinned(i)) == 0 {
				continue
			}
			if agents[i.Agent] == nil {
				agents[i.Agent] = map[string]bool{}
			}
			agents[i.Agent][i.ID], found = true, true
		}
		if found {
			jobs = append(jobs, j.Name)
		}
	}
	return jobs, agents
}

// imagesOn returns the images of some instances, by their IDs. It believes an agent only about its own instances.
func imagesOn(ctx context.Context, masters *leader.Client, framework string, agents map[string]map[string]bool) map[string]job.Digests {
	running := map[string]job.Digests{}
	var mu sync.Mutex
	var asking errgroup.Group
	asking.SetLimit(usageCalls)
	for agent, instances := range agents {
		asking.Go(func() error {
			containers, err := containerImages(ctx, masters, agent)
			mu.Lock()
			defer mu.Unlock()
			for _, c := range containers {
				if i := c.Image; i.Framework == framework && instances[i.Executor] { // an executor has its instance's ID
					running[i.Executor] = job.Merge(running[i.Executor], job.Digests{i.Name: i.Digest})
				}
			}
			return err
		})
	}
	_ = asking.Wait() // the next survey asks again
	return running
}

type containerImage struct {
	Image struct {
		Name      string `json:"name"`
		Digest    string `json:"digest"`
		Framework string `json:"framework_id"`
		Executor  string `json:"executor_id"`
	} `json:"image"`
}

func containerImages(ctx context.Context, masters *leader.Client, agent string) (all []containerImage, _ error) {
	ctx, cancel := context.WithTimeout(ctx, usageInterval)
	defer cancel()
	path := "/agents/" + url.PathEscape(agent) + "/containers?show_nested=true&show_images=true"
	response, err := masters.Do(ctx, leader.Request{Method: http.MethodGet, Path: path})
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(io.LimitReader(response.Body, maxUsage)).Decode(&all)
	return all, err
}
