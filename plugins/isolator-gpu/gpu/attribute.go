//go:build linux

package gpu

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// modelWord matches the parts of a model's name that Mesos allows in an attribute's text.
var modelWord = regexp.MustCompile(`[\w.-]+`)

// attributes returns the agent attributes that describe the GPUs for constraints. A task can get any of the GPUs, so gpu_model
// lists all models, and gpu_memory is the smallest memory, in MB. An attribute is left out if it's unknown for one of the GPUs.
func attributes(gpus []GPU) map[string]string {
	if len(gpus) == 0 {
		return nil
	}
	all := map[string]string{}
	var models []string
	for _, g := range gpus {
		models = append(models, strings.Join(modelWord.FindAllString(g.Model, -1), "-"))
	}
	if slices.Sort(models); models[0] != "" {
		list := strings.Join(slices.Compact(models), "/")
		all["gpu_model"] = list[:min(len(list), isolator.MaxAttribute)]
	}
	if least := slices.MinFunc(gpus, func(a, b GPU) int { return cmp.Compare(a.Memory, b.Memory) }).Memory; least > 0 {
		all["gpu_memory"] = strconv.FormatUint(least>>20, 10)
	}
	if !slices.ContainsFunc(gpus, GPU.isMIG) {
		all[gpupart.Attribute] = "true"
	}
	return all
}
