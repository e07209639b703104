package jobfile

import (
	"strings"
	"testing"
)

func TestAFractionOfGPUsIsAPartOfOne(t *testing.T) {
	t.Parallel()
	s, err := jobBeside(t, `task {;command = "serve";gpus = 0.25;}`, map[string]string{})
	if err != nil || s.Task.GPUs != 0 || s.Task.GPUFraction != 0.25 {
		t.Fatalf("got %d GPUs and the part %v, error %v", s.Task.GPUs, s.Task.GPUFraction, err)
	}
	text, differences, err := FormatJob(s)
	if err != nil || len(differences) > 0 || !strings.Contains(string(text), "= 0.25") {
		t.Errorf("formatted as %s, with the differences %v and the error %v", text, differences, err)
	}
	s.Task.GPUs = 1
	if err := s.Normalize(); err == nil || !strings.Contains(err.Error(), "not both") {
		t.Errorf("with gpus and gpu_fraction: got the error %v", err)
	}
}

func TestInvalidPartsOfAGPU(t *testing.T) {
	t.Parallel()
	const part = `task {;command = "a";gpus = 0.5;};`
	for body, want := range map[string]string{
		`task {;command = "a";gpus = 1.5;}`:                                "whole GPUs, as in gpus = 2, or a part of one GPU",
		`task {;command = "a";gpus = -0.5;}`:                               "whole GPUs, as in gpus = 2, or a part of one GPU",
		`task {;command = "a";gpus = 0.0001;}`:                             "between 0.001 and 0.999",
		`task {;command = "a";gpus = 0.3333;}`:                             "at most three decimals",
		`task {;command = "a";labels = { "mezzo.gpu_holder" = "other" };}`: "only the scheduler sets the label",
		part + `type = "batch";gang = true`:                                "doesn't work with gang",
		part + `task "log" {;lifecycle = "sidecar";command = "b";}`:        "doesn't work with init steps, sidecars",
	} {
		if _, err := jobBeside(t, body, map[string]string{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", body, err, want)
		}
	}
}
