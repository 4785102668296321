package container

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth/superuser"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	adminWorkers, adminQueue, maxConnections = 8, 64, 256
	maxPathLength                            = 4096
	// requestTimeout is below the 20 s for which Apache RocketMQ's tools wait.
	requestTimeout = 18 * time.Second
)

func (c *Container) listen(cfg *conf.Container) error {
	c.lane = remoting.NewLane("admin", adminWorkers, adminQueue, 0)
	router := remoting.NewRouter(c.opts.Log, []remoting.Route{
		{Code: code.AddBroker, Lane: c.lane, Serve: c.guarded(remoting.On(c.addBroker))},
		{Code: code.RemoveBroker, Lane: c.lane, Serve: c.guarded(remoting.On(c.removeBroker))},
		{Code: code.GetBrokerConfig, Lane: c.lane, Serve: c.guarded(c.getConfig)},
		{Code: code.UpdateBrokerConfig, Lane: c.lane, Serve: c.guarded(c.updateConfig)},
	})
	router.Before = func(r *remoting.Request) error {
		if r.FromPeer() {
			return nil
		}
		return c.checkCaller(r.Conn.LocalAddr())
	}
	ports := []int32{cfg.ListenPort}
	if cfg.ListenPort > 2 {
		ports = append(ports, cfg.ListenPort-2)
	}
	for _, number := range ports {
		s, err := remoting.NewServer(remoting.ServerConfig{
			Addr: net.JoinHostPort(cfg.BindAddress, strconv.Itoa(int(number))),
			Mode: c.tls.Mode(), TLS: c.tls.Server, MaxConns: maxConnections, Loop: "std",
			Cluster:     c.tls,
			IdleTimeout: time.Duration(cfg.ServerChannelMaxIdleTimeSeconds) * time.Second,
		}, router, c.opts.Log)
		if err != nil {
			return err
		}
		c.servers = append(c.servers, s)
	}
	return nil
}

// checkCaller keeps the container's port, which has no users, from bypassing a broker's access
// control. It uses the local address, because a PROXY header can replace the remote one.
func (c *Container) checkCaller(local string) error {
	if host, _, _ := net.SplitHostPort(local); net.ParseIP(host).IsLoopback() {
		return nil
	}
	if slices.ContainsFunc(c.list(), func(t *tenant) bool { return t.spec.Load().checksAccess() }) {
		return code.New(code.NoPermission, "a broker uses access control, so the container answers only on loopback")
	}
	return nil
}

// guarded reserves a request for members and super users while a broker runs that refuses strangers. It must
// be served in a lane.
func (c *Container) guarded(serve func(*remoting.Request) error) func(*remoting.Request) error {
	return func(r *remoting.Request) error {
		var addrs []string
		for _, t := range c.list() {
			if b := t.broker.Load(); b != nil && b.Serving() && b.RefusesStrangers() {
				addrs = append(addrs, b.Addr())
			}
		}
		if r.FromPeer() || len(addrs) == 0 {
			return serve(r)
		}
		client := c.tls.NewClient(nil)
		defer client.Close()
		gate := superuser.Gate{TLS: c.tls, Transport: client, Brokers: func() []string { return addrs }}
		if err := gate.Check(r); err != nil {
			return err
		}
		return serve(r)
	}
}

// permittedFile returns the file that a request names. The refusal does not tell whether it exists.
func permittedFile(cfg *conf.Container, name string) (string, error) {
	if slices.Contains(cfg.BrokerFiles(), name) {
		return name, nil
	}
	if dir := cfg.BrokerConfigDirPath; dir != "" && len(name) <= maxPathLength {
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
		if name = filepath.Clean(name); vfs.Within(vfs.Resolve(dir), vfs.Resolve(name)) {
			return name, nil
		}
	}
	return "", code.New(code.NoPermission,
		"the broker's file is neither in brokerConfigDirPath nor among brokerConfigPaths")
}

func (c *Container) addBroker(r *remoting.Request, h *header.AddBrokerRequest) error {
	if h.ConfigPath == "" {
		return code.New(code.SystemError, "addBroker properties empty")
	}
	file, err := permittedFile(c.cfg.Load(), strings.Clone(h.ConfigPath))
	if err != nil {
		return err
	}
	spec, err := load(c.cfg.Load(), file, c.opts.Env)
	if err != nil {
		return answer(r, err)
	}
	c.opts.Log.Info("adding a broker", zap.String("file", file), zap.Stringers("findings", spec.Findings))
	ctx, cancel := context.WithTimeout(c.group.Context(), requestTimeout)
	defer cancel()
	return answer(r, c.add(ctx, spec))
}

func (c *Container) removeBroker(r *remoting.Request, h *header.RemoveBrokerRequest) error {
	ctx, cancel := context.WithTimeout(c.group.Context(), requestTimeout)
	defer cancel()
	return answer(r, c.remove(ctx, Identity{h.BrokerClusterName, h.BrokerName, max(0, h.BrokerID)}))
}

// answer passes the text of an error to the caller.
func answer(r *remoting.Request, err error) error {
	var coded *code.Error
	switch {
	case err == nil:
		return r.OK(nil, nil)
	case errors.As(err, &coded):
		return err
	}
	return code.New(code.SystemError, "%v", err)
}

func (c *Container) getConfig(r *remoting.Request) error {
	version := string(fastjson.Marshal(&body.DataVersion{}))
	return r.OK(&header.GetBrokerConfigResponse{Version: version}, c.editor.Text())
}

func (c *Container) updateConfig(r *remoting.Request) error {
	outcome, err := c.editor.Update(r.Body)
	if errors.Is(err, conf.ErrDenied) {
		return code.New(code.NoPermission, "Can not update config in black list.")
	}
	if err != nil {
		return answer(r, err)
	}
	r.Reply(code.Success, outcome.Remark(), nil, nil)
	return nil
}
