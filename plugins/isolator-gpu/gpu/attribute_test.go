//go:build linux

package gpu

import (
	"fmt"
	"testing"
)

func TestAttributes(t *testing.T) {
	t.Parallel()
	large, small := GPU{Model: "NVIDIA A100-SXM4-80GB", Memory: 80 << 30}, GPU{Model: "Tesla T4", Memory: 15 << 30}
	for _, c := range []struct {
		gpus []GPU
		want string
	}{
		{nil, "map[]"},
		{[]GPU{large, large}, "map[gpu_memory:81920 gpu_model:NVIDIA-A100-SXM4-80GB gpu_parts:true]"},
		{[]GPU{large, small, large}, "map[gpu_memory:15360 gpu_model:NVIDIA-A100-SXM4-80GB/Tesla-T4 gpu_parts:true]"},
		{[]GPU{{Model: "{Odd}; name (1g.5gb)"}}, "map[gpu_model:Odd-name-1g.5gb gpu_parts:true]"},
		{[]GPU{large, {Memory: 40 << 30}}, "map[gpu_memory:40960 gpu_parts:true]"},
		{[]GPU{large, {}}, "map[gpu_parts:true]"},
		{[]GPU{{UUID: "GPU-a"}, {UUID: "MIG-b"}}, "map[]"},
	} {
		if got := fmt.Sprint(attributes(c.gpus)); got != c.want {
			t.Errorf("%v: got %s, want %s", c.gpus, got, c.want)
		}
	}
}
