package migrate

import "strings"

const slack = "plugin oversubscription slack/config"

// oversubscription replaces Mesos's resource estimator and QoS controller with the plugin that does both.
func (m *Migration) oversubscription() {
	if name := m.value("resource_estimator"); name != "" && !strings.EqualFold(name, "noop") {
		m.block(slack)
	}
}
