package main

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	random "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
)

const diffedRule = `package mezzo.authz

deny contains "at most 4 CPUs a task" if {
	input.action == "run_task"
	input.object.amounts.cpus > 4
}
`

func newPolicyDiff(r *report, bin *string) *cobra.Command {
	decisions, teams, policies := 0, 0, ""
	cmd := &cobra.Command{
		Use: "policy-diff", Short: "Measure how long `mezzo policy diff` takes", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir, err := os.MkdirTemp("", "mezzo-bench")
			if err != nil {
				return err
			}
			defer os.RemoveAll(dir)
			if err := errors.Join(os.CopyFS(dir, os.DirFS(policies)), writeDiffed(dir, decisions, teams)); err != nil {
				return err
			}
			diff := exec.CommandContext(cmd.Context(), filepath.Join(*bin, "mezzo"), "policy", "diff", "--no-tasks", "-o", "json", dir, filepath.Join(dir, "log"))
			diff.Stderr = os.Stderr
			began := time.Now()
			out, err := diff.Output() // its exit code is 3
			took := time.Since(began)
			var found struct {
				Decisions struct{ Total, Unchanged int }
			}
			if json.Unmarshal(out, &found) != nil || found.Decisions.Total != decisions {
				return fmt.Errorf("mezzo policy diff compared %d decisions: %w", found.Decisions.Total, err)
			}
			return r.print([]string{fmt.Sprintf("%d decisions of %d teams, 70%% of them launches; the shipped policies with a limit on CPUs", decisions, teams)}, []figure{
				{"time", "s", took.Seconds(), "under 10 for 100,000"},
				{"cpu_time", "s", (diff.ProcessState.UserTime() + diff.ProcessState.SystemTime()).Seconds(), ""},
				{"changed", "decisions", decisions - found.Decisions.Unchanged, ""},
			})
		},
	}
	cmd.Flags().IntVar(&decisions, "decisions", 100_000, "number of decisions in the log")
	cmd.Flags().IntVar(&teams, "teams", 100, "number of teams")
	cmd.Flags().StringVar(&policies, "policies", "configs/policies", "folder with the shipped policies")
	return cmd
}

// writeDiffed adds a rule, teams and a log to a folder with the shipped policies. Each task has its own ID, and a third have their own volume.
func writeDiffed(dir string, decisions, teams int) error {
	type object = map[string]any
	dice, listed, log := random.New(random.NewPCG(1, 2)), object{}, &bytes.Buffer{}
	for i := range decisions {
		team, action := fmt.Sprint("team", dice.IntN(teams)), "run_task"
		listed[team] = object{"roles": []string{team}, "users": []string{team}, "volumes": []string{"local/" + team + "-"}}
		if dice.IntN(10) < 3 {
			action = []string{"kill_task", "view_task"}[dice.IntN(2)]
		}
		image, user := fmt.Sprintf("registry.example.com/%s/app:%d", team, dice.IntN(200)), team
		if dice.IntN(20) == 0 {
			user = "root"
		}
		task := object{
			"id": rand.Text(), "name": fmt.Sprint("job-", i), "user": user, "user_scope": "machine", "role": team, "agent_id": fmt.Sprint("agent-", dice.IntN(1000)),
			"os": "linux", "labels": object{"build": fmt.Sprint(i)}, "image": image, "images": []string{image}, "networks": []string{"host"},
			"resources": []string{"cpus", "mem"}, "amounts": object{"cpus": float64(1+dice.IntN(42)) / 10, "mem": 64 * (1 + dice.IntN(64))},
			"framework": object{"id": team + "-0001", "name": team, "user": team, "principal": team, "roles": []string{team}},
		}
		if i%3 == 0 {
			task["volumes"] = []string{fmt.Sprintf("local/%s-%d", team, i)}
		}
		subject := object{"principal": team, "authenticated": true, "groups": []string{}, "claims": object{}}
		_ = json.NewEncoder(log).Encode(object{ // writes to memory
			"decision_id": rand.Text(), "timestamp": time.Now(), "labels": object{"host": "master1"}, "revision": "old",
			"input":  object{"subject": subject, "action": action, "kind": "task", "object": task},
			"result": object{"allowed": user != "root" || action != "run_task", "reason": ""},
		})
	}
	data, err := json.Marshal(object{"admins": []string{"operator"}, "admin_groups": []string{"sre"}, "teams": listed})
	for name, content := range map[string][]byte{"data.json": data, "cpus.rego": []byte(diffedRule), "log": log.Bytes()} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	return err
}
