package supervisor

import "testing"

func TestIsMainProcess(t *testing.T) {
	for _, c := range []struct {
		name                      string
		pid, parent               int
		init, execPID, invocation string
		want                      bool
	}{
		{"process 1", 1, 0, "mqbroker", "", "", true},
		{"container with an init", 7, 1, "docker-init", "", "", true},
		{"shell in such a container", 9, 7, "docker-init", "", "", false},
		{"user service", 70, 50, "systemd", "70", "id", true},
		{"service of an old systemd", 70, 1, "systemd", "", "id", true},
		{"script in a service", 71, 70, "systemd", "70", "id", false},
		{"nohup", 70, 1, "systemd", "", "", false},
	} {
		env := map[string]string{"SYSTEMD_EXEC_PID": c.execPID, "INVOCATION_ID": c.invocation}
		if got := isMainProcess(c.pid, c.parent, c.init, func(key string) string { return env[key] }); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
}
