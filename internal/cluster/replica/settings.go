package replica

// MaxSettingsReport is the most bytes that a SettingsReport takes as JSON. The leader keeps one for each agent.
const MaxSettingsReport = 16 << 10

// SettingsReport is what a daemon that follows the cluster's file says about it. Package clusterfile has the other direction.
type SettingsReport struct {
	// Machine is the same for all daemons of one machine. Host is its host name.
	Machine string `json:"machine"`
	Host    string `json:"host"`
	// Process is different after each start of the daemon.
	Process string `json:"process,omitempty"`
	// Revision is the revision that the daemon runs, and that it has finished starting or reloading with.
	Revision int `json:"revision"`
	// Trial is the ID of the trial in which the daemon runs Revision, or "" if it has kept the revision.
	Trial string `json:"trial,omitempty"`
	// Changing is set while the daemon starts, or is on its way to another revision than Revision. It may restart at any moment.
	Changing bool `json:"changing,omitempty"`
	// Failure says why the daemon doesn't run the revision that it should.
	Failure *SettingsFailure `json:"failure,omitempty"`
	// Check is the daemon's answer to the latest proposal.
	Check *SettingsCheck `json:"check,omitempty"`
	// Overridden lists the settings of the cluster's file that the machine's own file overrides.
	Overridden []string `json:"overridden,omitempty"`
	// Unadopted is set if the daemon lacks the release's defaults, because its own file is from an earlier release.
	Unadopted bool `json:"unadopted,omitempty"`
}

// SettingsFailure says why a daemon has refused a revision, or has gone back from it.
type SettingsFailure struct {
	Revision int `json:"revision"`
	// Trial is empty if the revision was already confirmed. The daemon then tries again by itself.
	Trial  string `json:"trial,omitempty"`
	Reason string `json:"reason"`
}

// SettingsCheck says what a proposed revision would do to a daemon.
type SettingsCheck struct {
	Proposal string `json:"proposal"`
	// Problem says why the daemon would refuse the revision. The other fields are then empty.
	Problem    string          `json:"problem,omitempty"`
	Effect     SettingsEffect  `json:"effect,omitempty"`
	Changes    []SettingChange `json:"changes,omitempty"`
	Overridden []string        `json:"overridden,omitempty"`
	// Merged has the changes after all layers are merged. It stays on the machine, because the own file can have secrets.
	Merged []SettingChange `json:"-"`
}

// SettingsEffect is what a daemon has to do to use a revision.
type SettingsEffect string

// The effects of a revision.
const (
	NoEffect      SettingsEffect = "none"
	ReloadPlugins SettingsEffect = "reload"
	RestartDaemon SettingsEffect = "restart"
)

// SettingChange is a change of one setting. Old and New are expressions as they're written, and empty where there is none.
type SettingChange struct {
	// Path is a setting's name, such as agent.max_output_size or plugin.logger.otlp.config.endpoint.
	Path string `json:"path"`
	Old  string `json:"old,omitempty"`
	New  string `json:"new,omitempty"`
}
