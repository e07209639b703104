package config

import "testing"

func TestAgentAddress(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		master      Master
		bound, want string
	}{
		{Master{Listen: "10.0.0.1:5050"}, "10.0.0.2:5052", "10.0.0.2:5052"},
		{Master{Listen: "10.0.0.1:5050"}, "[::]:5052", "10.0.0.1:5052"},
		{Master{Listen: "0.0.0.0:5050", Advertise: "master1:80"}, "0.0.0.0:5052", "master1:5052"},
		{Master{Listen: "10.0.0.1:5050", Advertise: "master1:80", AgentAdvertise: "gateway:1"}, "[::]:5052", "gateway:1"},
	} {
		if got := tt.master.AgentAddress(tt.bound); got != tt.want {
			t.Errorf("%+v, bound to %s: got %s, want %s", tt.master, tt.bound, got, tt.want)
		}
	}
}
