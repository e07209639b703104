package plugintest

import "slices"

// startChecks test what every plugin must do first.
func startChecks() []check {
	return []check{
		{
			name: "start and handshake", run: checkStart, vital: true,
			says: "When started without arguments, the plugin listens on a socket in PLUGIN_UNIX_SOCKET_DIR. The first line that it " +
				"writes to stdout is 1|1|unix|SOCKET|grpc|. From then on, the health of the service \"plugin\" is SERVING.",
			read: "docs/reference/wire.md#starting",
		},
		{
			name: "describe", run: checkDescribe, vital: true,
			says: "Describe has no effects and always returns the same answer. It includes the plugin's kind and a service of that " +
				"kind. Names in the schema are lower case and unique in their block, and attributes have a type and a line of " +
				"documentation. Before Configure, calls to the kind's service fail with FAILED_PRECONDITION.",
			read: "docs/reference/wire.md#services",
		},
		{
			name: "configure", run: checkConfigure, vital: true,
			says: "Configure succeeds once per process. A second call fails with FAILED_PRECONDITION.",
			read: "docs/reference/wire.md#services",
		},
		{
			name: "reject bad configurations", run: checkBadConfigs,
			says: "If a configuration doesn't match the schema, or the plugin can't work with it, Configure returns a diagnostic that " +
				"says what is wrong. The process keeps running without a configuration.",
			read: "docs/reference/wire.md#configuration",
		},
		{
			name: "TLS", run: checkTLS,
			says: "If PLUGIN_CLIENT_CERT is set, the plugin uses TLS and accepts only the client with that certificate. The last field " +
				"of the handshake is the plugin's own certificate.",
			read: "docs/reference/wire.md#tls",
		},
	}
}

func allocatorChecks() []check { return append(proposalChecks(), streamChecks()...) }

func proposalChecks() []check {
	return []check{
		{
			name: "propose free resources", run: checkPropose,
			says: "The plugin proposes free resources to frameworks that can have them, in one of their roles. If a framework declines " +
				"them, others get them. After each round, the plugin sends Progress with the last update that it has considered.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "propose again after a refusal", run: checkRefused,
			says: "Proposed resources count as allocated until an answer refuses the proposal. Then they're free and proposed again.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "propose returned resources", run: checkReoffer,
			says: "Resources that a framework returns without a filter (Recovered) are proposed again.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "requests", run: checkRequests,
			says: "A plugin may ignore requests. If it keeps resources for one, it proposes them again once the request is withdrawn. A " +
				"request that can never fit keeps nothing, and a notice names only tasks that are borrowing.",
			read: "docs/reference/wire.md#requests-and-lending",
		},
		{
			name: "respect suppression", run: checkSuppression,
			says: "A framework gets no proposals in a role that it has suppressed, until it revives the role.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "respect filters", run: checkFilters,
			says: "Resources that a framework declines with a filter (Recovered) aren't proposed to it again until the filter expires " +
				"or the framework revives.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "propose after a failover", run: checkFailover,
			says: "The plugin may wait while agents are expected back (AgentsExpected). It proposes resources once their count is 0.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "follow the cluster", run: checkFollow,
			says: "The plugin proposes only agents that exist and are active, to frameworks that exist. It proposes new agents, and " +
				"resources that are added to an agent.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
	}
}

func streamChecks() []check {
	return []check{
		{
			name: "new snapshot", run: checkSnapshot,
			says: "A snapshot can come at any time, and replaces everything that the plugin knows. Unanswered proposals are void. If the " +
				"host accepts one after all, its resources are in use, even if the plugin has proposed them to somebody else.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "kill and recover", run: checkAllocatorRecover,
			says: "A new process gets a snapshot, and proposes only what is free in it.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "explain", run: checkExplain,
			says: "Explain returns at least one reason, with a code and a text, if a framework gets no proposals. An unknown framework " +
				"isn't an error.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "shares and usage", run: checkReports,
			says: "Shares and Usage are optional. A plugin that has them answers even if nothing has been used yet. Shares lists each role " +
				"once, and gives a code and a text for each waiting framework.",
			read: "docs/reference/wire.md#shares-and-usage",
		},
		{
			name: "close the stream", run: checkStreamEnd,
			says: "When the host closes its side of the stream, the plugin closes its own and forgets the cluster. The host can then open " +
				"a new stream to the same process.",
			read: "docs/reference/wire.md#the-allocators-stream",
		},
		{
			name: "invalid updates", run: checkNonsense,
			says: "If an update is invalid, the plugin ignores it, asks for a snapshot, or ends the stream with one of the contract's error " +
				"codes. The process keeps running.",
			read: "docs/reference/wire.md#errors",
		},
	}
}

func authorizerChecks() []check {
	return append([]check{
		{
			name: "decide", run: checkDecide,
			says: "Authorize returns one decision for each object, in the same order, or a single one if there are no objects. The answer " +
				"has the policy's revision.",
			read: "docs/reference/wire.md#the-authorizers-answers",
		},
		{
			name: "large requests", run: checkLarge,
			says: "A request can have 1,000 objects and 16 MiB.",
			read: "docs/reference/wire.md#bounds",
		},
		{
			name: "decide on every action", run: checkActions,
			says: "Authorize answers for every action and subject, also if objects have no fields. Until an answer's valid_until, the same " +
				"request gets the same answer.",
			read: "docs/reference/wire.md#the-authorizers-answers",
		},
		{
			name: "filter matches decisions", run: checkFilter,
			says: "The predicate that Filter returns is true for exactly those objects that Authorize allows. Otherwise Filter returns " +
				"needs_batch with the reason.",
			read: "docs/reference/wire.md#the-authorizers-answers",
		},
		{
			name: "report the policy's revision", run: checkRevisions,
			says: "Revisions sends the current revision immediately. It's the same as in answers. The stream stays open until the host " +
				"cancels it.",
			read: "docs/reference/wire.md#the-authorizers-answers",
		},
		{
			name: "concurrent requests", run: checkConcurrent,
			says: "The host makes many calls at the same time.",
			read: "docs/reference/wire.md#the-authorizers-answers",
		},
		{
			name: "cancellation", run: checkAuthorizerCancel,
			says: "After the host has cancelled a call, the plugin still answers the next one.",
			read: "docs/reference/wire.md#errors",
		},
		{
			name: "invalid requests", run: checkBadQuestions,
			says: "An invalid request gets one decision for each object, or one of the contract's error codes.",
			read: "docs/reference/wire.md#errors",
		},
		{
			name: "same revision after a restart", run: checkAuthorizerRestart,
			says: "The same policy keeps its revision after a restart.",
			read: "docs/reference/wire.md#the-authorizers-answers",
		},
	}, toolsChecks()...)
}

// toolsChecks test authorizers that serve PolicyToolsService. They're skipped for others.
func toolsChecks() []check {
	return []check{
		{
			name: "policy tools", run: checkTools,
			says: "Test, Check and Coverage work with the configured policies. Each test has a name and a location, each finding has a " +
				"severity and a message, and percentages are between 0 and 100.",
			read: "docs/reference/wire.md#policy-tools",
		},
		{
			name: "policy tools: explain", run: checkExplanations,
			says: "Explain returns the same answer as Authorize.",
			read: "docs/reference/wire.md#policy-tools",
		},
		{
			name: "policy tools: no configuration", run: checkToolsOnly,
			says: "A process that was configured with tools_only needs no policies of its own. Requests say which ones to use.",
			read: "docs/reference/wire.md#policy-tools",
		},
		{
			name: "policy tools: invalid requests", run: checkBadTools,
			says: "If a path can't be read, or a regular expression or an action is invalid, the call fails with INVALID_ARGUMENT.",
			read: "docs/reference/wire.md#policy-tools",
		},
	}
}

func isolatorChecks() []check {
	return append([]check{
		{
			name: "valid plan", run: checkPlan, vital: true,
			says: "Prepare returns a plan in the terms of the OCI runtime specification: name=value, clean absolute paths, limits by their " +
				"names, and cgroups below /sys/fs/cgroup whose path contains the agent's instance. It creates nothing in the sandbox. " +
				"Only a launcher claims containers. A handle has at most 64 KiB.",
			read: "docs/reference/wire.md#the-isolators-calls",
		},
		{
			name: "container life cycle", run: checkLife,
			says: "The calls come in the order Recover, Prepare, Isolate, Usage, Status, Update, Cleanup. After Cleanup, nothing is left " +
				"of the container.",
			read: "docs/reference/wire.md#the-isolators-calls",
		},
		{
			name: "devices of the plan", run: checkDevices,
			says: "Isolate receives the merged plan of all isolators. After it, the container can use the plan's devices.",
			read: "docs/reference/wire.md#the-isolators-calls",
		},
		{
			name: "kill and recover", run: checkRecover,
			says: "Containers keep running when the plugin ends. Recover tells a new process about them, with their handles. The process " +
				"doesn't return them as unknown, and can still measure them.",
			read: "docs/reference/wire.md#the-isolators-calls",
		},
		{
			name: "kill before the handle is saved", run: checkLostHandle,
			says: "If the host doesn't know a prepared container, Recover returns it as unknown. If the host knows it but has lost the " +
				"handle, Cleanup works with the ID alone.",
			read: "docs/reference/wire.md#the-isolators-calls",
		},
		{
			name: "watch", run: checkWatch,
			says: "Watch only reports limits that the container has reached. It ends without an error when the container is cleaned up.",
			read: "docs/reference/wire.md#the-isolators-calls",
		},
		{
			name: "concurrent containers", run: checkSeveral,
			says: "The host makes calls for different containers at the same time.",
			read: "docs/reference/wire.md#the-isolators-calls",
		},
		{
			name: "cancellation", run: checkIsolatorCancel,
			says: "If the host cancels Prepare, it calls Cleanup, which leaves nothing behind.",
			read: "docs/reference/wire.md#the-isolators-calls",
		},
		{
			name: "invalid requests", run: checkBadRequests,
			says: "A request without a container, without an operation_id, or with an ID that isn't safe as a file name fails with " +
				"INVALID_ARGUMENT. An unknown container has no usage, and Cleanup succeeds for it.",
			read: "docs/reference/wire.md#errors",
		},
	}, slices.Concat(repeatChecks(), launcherChecks(), abilityChecks())...)
}

// repeatChecks test calls that the host repeats.
func repeatChecks() []check {
	return []check{
		{
			name: "repeated operations", run: checkRepeats,
			says: "If an operation_id is repeated, the plugin returns the first answer. Another Prepare for the same container returns the " +
				"same plan. Cleanup succeeds if there's nothing to clean up.",
			read: "docs/reference/wire.md#errors",
		},
		{
			name: "join running work", run: checkJoins,
			says: "If a call is repeated while the first one is running, it waits for the same answer. The work doesn't start again.",
			read: "docs/reference/wire.md#errors",
		},
	}
}

// endChecks test how a process ends, and what it leaves behind.
func endChecks(own suite) []check {
	return []check{
		{
			name: "drain", run: checkDrain,
			says: "Drain waits for calls in progress. After that, calls to the kind's service fail with UNAVAILABLE, and another Drain " +
				"succeeds.",
			read: "docs/reference/wire.md#services",
		},
		{
			name: "drain with an open stream", run: own.checkDrainStream,
			says: "Drain ends open streams with UNAVAILABLE. Only a stream whose object is finished ends without an error.",
			read: "docs/reference/wire.md#services",
		},
		{
			name: "end on Shutdown", run: checkShutdown,
			says: "The process ends soon after plugin.GRPCController/Shutdown, or after SIGTERM if it doesn't have that service.",
			read: "docs/reference/wire.md#ending",
		},
		{
			name: "end on SIGTERM", run: checkTerminate,
			says: "The process ends soon after SIGTERM.",
			read: "docs/reference/wire.md#ending",
		},
		{
			name: "end with the host", run: checkHostGone,
			says: "If MEZZO_PLUGIN_WATCH_STDIN is 1, the process ends when its standard input is closed, because its host is gone.",
			read: "docs/reference/wire.md#standard-input",
		},
		{
			name: "nothing left behind", run: own.checkLeaks,
			says: "When a plugin ends, it leaves no processes and no socket behind. While it runs, calls don't leave files open.",
			read: "docs/reference/wire.md#ending",
		},
		{
			name: "output", run: checkOutput,
			says: "The host logs what a plugin prints. It should be a few lines with a few hundred bytes each.",
			read: "docs/reference/wire.md#logs",
		},
	}
}

// launcherChecks test isolators that contribute resources or start containers. They're skipped for others.
func launcherChecks() []check {
	return []check{
		{
			name: "contributed resources", run: checkContributed,
			says: "Resources immediately sends what the isolator contributes, and stays open. The resources are valid, unreserved and not " +
				"allocated, and stay the same after a restart. Unhealthy resources are part of them, with a message that says why.",
			read: "docs/reference/wire.md#resources-of-an-isolator",
		},
		{
			name: "confinement", run: checkConfined,
			says: "The command has the user, the groups, the working directory and the rights that Launch asks for. If the plugin can't do " +
				"that, Launch fails with FAILED_PRECONDITION.",
			read: "docs/reference/wire.md#an-isolator-that-starts-containers",
		},
		{
			name: "launched container life cycle", run: checkLaunched,
			says: "Launch creates the container, holds its command back, and returns the ID of its first process or 0. Start runs the " +
				"command. Wait sends one message when the container ends.",
			read: "docs/reference/wire.md#an-isolator-that-starts-containers",
		},
		{
			name: "repeated launch", run: checkHeld,
			says: "Repeating a call changes nothing, even if the plugin has been restarted. Cleanup ends the container, whether its command " +
				"has started or not.",
			read: "docs/reference/wire.md#an-isolator-that-starts-containers",
		},
		{
			name: "signals", run: checkSignals,
			says: "Signal sends a signal to the container's command. If the container has ended, it succeeds or fails with NOT_FOUND.",
			read: "docs/reference/wire.md#an-isolator-that-starts-containers",
		},
		{
			name: "launched containers outlive the plugin", run: checkOutlives,
			says: "Containers keep running when the plugin is killed. After Recover, Wait returns their exit status.",
			read: "docs/reference/wire.md#an-isolator-that-starts-containers",
		},
		{
			name: "drain while waiting", run: checkDrainWaiting,
			says: "Drain ends Wait with UNAVAILABLE, so that the host can replace the plugin while containers are running.",
			read: "docs/reference/wire.md#an-isolator-that-starts-containers",
		},
	}
}
