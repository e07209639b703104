package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/framework"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func writeTrace(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "trace.csv")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTraceAsASpreadsheetSavesIt(t *testing.T) {
	t.Parallel()
	text := "\ufeff\"gpu_milli\",name,Num_GPU, memory_mib,cpu_milli\r\n250,\"a,b\",1,64, 1500\r\n1000,c,8,0,2000\r\n0,d,0,32,100\r\n\r\n"
	tasks, err := readTasks(writeTrace(t, text))
	if want := []traceSize{{1500, 64, 250}, {2000, 1, 8000}, {100, 32, 0}}; err != nil || !slices.Equal(tasks, want) {
		t.Errorf("got %+v and %v, want %+v", tasks, err, want)
	}
}

func TestEveryNthMachine(t *testing.T) {
	t.Parallel()
	path := writeTrace(t, "gpu,cpu_milli,memory_mib\n0,1,2\n1,3,4\n2,5,6\n")
	machines, err := readMachines(path, 2)
	if want := []traceSize{{1, 2, 0}, {5, 6, 2000}}; err != nil || !slices.Equal(machines, want) {
		t.Errorf("got %+v and %v, want %+v", machines, err, want)
	}
	if _, err := readMachines(path, 3); err == nil {
		t.Error("machines without GPUs were accepted")
	}
}

func TestBadTraces(t *testing.T) {
	t.Parallel()
	const header = "cpu_milli,memory_mib,num_gpu,gpu_milli\n"
	for text, want := range map[string]string{
		"":                                    "expected a row with the columns",
		header:                                "expected a row with the columns",
		"cpu_milli,memory_mib,gpu\n1,1,1":     "has no column num_gpu",
		header + "1,1,1":                      "line 2: wrong number of fields",
		header + "1,1,1,1000\n1.5,1,1,1000\n": `row 3: cpu_milli is "1.5"`,
		header + "1,-1,1,1000":                `row 2: memory_mib is "-1"`,
		header + "1,1,1,1500":                 "row 2: gpu_milli is 1500",
		header + "1,1,2,500":                  "row 2: gpu_milli is 500",
		header + "1,1,0,0":                    "no task asks for a GPU",
	} {
		if _, err := readTasks(writeTrace(t, text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestTraceMachineFindsWrongLaunches(t *testing.T) {
	t.Parallel()
	type launch struct {
		cpus, gpus   float64
		label, value string
		job          *traceJob
	}
	asks := func(milliGPUs int) *traceJob { return &traceJob{size: traceSize{1000, 1, milliGPUs}} }
	holder := launch{gpus: 1, label: gpupart.SharedLabel, value: "true"}
	part := func(milliGPUs int) launch { return launch{1, 0, gpupart.HolderLabel, "task", asks(milliGPUs)} }
	for name, c := range map[string]struct {
		launches []launch
		want     string // part of the last launch's error, or "" for no error
	}{
		"exactly full":     {[]launch{holder, part(400), part(600), {cpus: 2, gpus: 1, job: asks(1000)}}, ""},
		"too many GPUs":    {[]launch{holder, {cpus: 1, gpus: 2, job: asks(2000)}}, "overfills"},
		"too many CPUs":    {[]launch{{cpus: 4.001, job: asks(0)}}, "overfills"},
		"overfilled GPU":   {[]launch{holder, part(400), part(601)}, "instead of"},
		"no holder":        {[]launch{part(400)}, "instead of"},
		"part without GPU": {[]launch{{cpus: 1, job: asks(400)}}, "instead of"},
		"job was stopped":  {[]launch{{cpus: 1}}, "already running or stopped"},
	} {
		machine := traceMachine{free: traceSize{4000, 100, 2000}, shared: map[string]int{}}
		for n, l := range c.launches {
			err := machine.take(&mesos.TaskInfo{
				TaskId:    &mesos.TaskID{Value: new("task")},
				Resources: []*mesos.Resource{framework.Scalar("cpus", l.cpus), framework.Scalar("mem", 1), framework.Scalar("gpus", l.gpus)},
				Labels:    &mesos.Labels{Labels: []*mesos.Label{{Key: &l.label, Value: &l.value}}},
			}, l.job)
			wrong := c.want != "" && n == len(c.launches)-1
			if (err != nil) != wrong || wrong && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: launch %d: got %v, want an error only for the last launch, with %q", name, n, err, c.want)
			}
			if l.job != nil && l.job.placed == wrong {
				t.Errorf("%s: launch %d: placed is %t", name, n, l.job.placed)
			}
		}
	}
}

func TestTraceFigures(t *testing.T) {
	t.Parallel()
	p := replay{machines: []traceSize{{milliGPUs: 20_000}}, curveFile: filepath.Join(t.TempDir(), "curve.csv")}
	drawn := func(milliGPUs int, placed bool) *traceJob {
		return &traceJob{size: traceSize{milliGPUs: milliGPUs}, placed: placed}
	}
	figures, err := p.summarize([]*traceJob{drawn(500, true), drawn(8000, true), drawn(8000, false), drawn(8000, true)})
	if err != nil || figures[0].value != 82.5 || figures[1].value != 2 || figures[2].value != 1 {
		t.Errorf("got %+v and %v, want 82.5%% allocated, and 1 of 2 early tasks with 8 GPUs placed", figures, err)
	}
	curve, err := os.ReadFile(p.curveFile)
	if want := "demand_percent,allocated_percent\n2.500,2.500\n42.500,42.500\n82.500,42.500\n122.500,82.500\n"; string(curve) != want {
		t.Errorf("got %q and %v, want %q", curve, err, want)
	}
}
