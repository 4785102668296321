package tenants

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// consoleClient is the browser of the first team's users.
type consoleClient struct {
	origin string
	// The stranger's browser sends the drawn logins, whose failures lock its address out.
	browser, stranger *http.Transport
	cookies           map[string]string // By user.
}

func browserAt(source string) *http.Transport {
	return &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		return dialFrom(ctx, source, addr)
	}}
}

func newConsoleClient(c *cluster) *consoleClient {
	client := &consoleClient{
		origin: "http://" + c.addrOf(atConsole), browser: browserAt(firstTeamsAddress),
		stranger: browserAt(strangersAddress), cookies: map[string]string{},
	}
	for _, user := range []string{ordinaryUser, branchUser, senderUser, insideUser, idleUser} {
		form := url.Values{"user": {user}, "password": {login(user).SecretKey}}
		c.await("the login of "+user, func() error {
			head, page, err := client.do(client.browser, "POST /login", form, "")
			if err == nil && len(head.Cookies()) == 0 {
				return fmt.Errorf("the console answers %s", page)
			}
			if err == nil {
				client.cookies[user] = head.Cookies()[0].Name + "=" + head.Cookies()[0].Value
			}
			return err
		})
	}
	return client
}

// do follows no redirect. The body of the response that it returns has been read.
func (c *consoleClient) do(
	browser *http.Transport, route string, form url.Values, cookie string,
) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	method, path, _ := strings.Cut(route, " ")
	content := form.Encode()
	if method == http.MethodGet {
		path, content = path+"?"+content, ""
	}
	req, err := http.NewRequestWithContext(ctx, method, c.origin+path, strings.NewReader(content))
	if err != nil {
		return nil, nil, err
	}
	req.Header = http.Header{
		"Origin": {c.origin}, "Cookie": {cookie}, "Content-Type": {"application/x-www-form-urlencoded"},
	}
	head, err := browser.RoundTrip(req)
	if err != nil {
		return nil, nil, err
	}
	defer head.Body.Close()
	page, err := io.ReadAll(head.Body)
	return head, page, err
}

func (c *consoleClient) send(r *request) reply {
	form := url.Values{}
	for _, item := range r.head.items {
		form.Add(item.name, item.flat())
	}
	browser, cookie := c.browser, c.cookies[r.user]
	if strings.HasPrefix(r.kind.name, "POST /log") { // The users keep their sessions.
		browser, cookie = c.stranger, ""
	}
	head, page, err := c.do(browser, r.kind.name, form, cookie)
	if err != nil {
		return reply{text: err.Error(), data: page}
	}
	got := reply{result: declined, text: head.Status, data: page}
	switch {
	case head.StatusCode == http.StatusForbidden, strings.HasPrefix(head.Header.Get("Location"), "/login"):
		got.result = forbidden
	case head.StatusCode < http.StatusBadRequest:
		got.result = served
	case strings.Contains(string(page), "must be a number"), head.StatusCode == http.StatusBadRequest:
		got.result = malformed
	}
	return got
}
