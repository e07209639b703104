package pull

import (
	"reflect"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/internal/image"
)

func TestHealthCheck(t *testing.T) {
	t.Parallel()
	usual := func(command ...string) *image.HealthCheck {
		return &image.HealthCheck{Command: command, Interval: 30 * time.Second, Timeout: 30 * time.Second, Retries: 3}
	}
	for _, c := range []struct {
		given *v1.HealthConfig
		shell []string
		want  *image.HealthCheck
	}{
		{},
		{given: &v1.HealthConfig{Interval: time.Second}},
		{given: &v1.HealthConfig{Test: []string{"NONE"}}},
		{given: &v1.HealthConfig{Test: []string{"CMD"}}},
		{given: &v1.HealthConfig{Test: []string{"OTHER", "true"}}},
		{given: &v1.HealthConfig{Test: []string{"CMD", "test", "-e", "a b"}}, want: usual("test", "-e", "a b")},
		{given: &v1.HealthConfig{Test: []string{"CMD-SHELL", "a || b"}, Interval: -1, Retries: -1}, want: usual("/bin/sh", "-c", "a || b")},
		{given: &v1.HealthConfig{Test: []string{"CMD-SHELL", "a"}}, shell: []string{"bash", "-ec"}, want: usual("bash", "-ec", "a")},
		{
			given: &v1.HealthConfig{Test: []string{"CMD", "a"}, Interval: 1, Timeout: 2, StartPeriod: 3, Retries: 4},
			want:  &image.HealthCheck{Command: []string{"a"}, Interval: 1, Timeout: 2, StartPeriod: 3, Retries: 4},
		},
	} {
		if got := healthCheck(&v1.Config{Healthcheck: c.given, Shell: c.shell}); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%+v: got %+v, want %+v", c.given, got, c.want)
		}
	}
}
