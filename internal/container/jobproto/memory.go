package jobproto

// SurviveOOMLabel lets a task go on after the kernel has killed one of its processes at the memory limit, if it's "true".
const SurviveOOMLabel = "survive_oom"
