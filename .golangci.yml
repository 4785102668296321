# scripts/lint applies the enabled linters to the code that is new since the first release. It applies depguard, which
# holds the layers of docs/internals/architecture.md, to all code. It runs lll on its own.
version: "2"
linters:
  default: standard
  enable: [forbidigo, godox, revive]
  settings:
    staticcheck:
      # SA5008: the struct tags of internal/base/fastjson have options that encoding/json lacks.
      checks: [all, -SA5008, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
    lll:
      line-length: 120
      tab-width: 4
    revive:
      rules:
        - name: package-comments
        - name: exported
          arguments: [disable-stuttering-check, disable-checks-on-constants, disable-checks-on-variables]
    depguard:
      rules:
        base:
          files: ["${config-path}/internal/base/**", "!$test"]
          list-mode: lax
          allow: [github.com/castor-mq/castor/internal/base/]
          deny:
            - {pkg: github.com/castor-mq/castor/, desc: internal/base knows nothing of the rest}
        formats:
          files:
            - "${config-path}/{conf,message,internal/{election,format,identity,rocketmq,version},remoting/{body,code,header}}/**"
            - "!$test"
          list-mode: lax
          allow:
            - github.com/castor-mq/castor/conf
            - github.com/castor-mq/castor/internal/base/
            - github.com/castor-mq/castor/internal/format
            - github.com/castor-mq/castor/internal/identity$
            - github.com/castor-mq/castor/internal/rocketmq
            - github.com/castor-mq/castor/internal/version
            - github.com/castor-mq/castor/message
            - github.com/castor-mq/castor/remoting/
          deny:
            - {pkg: github.com/castor-mq/castor/, desc: formats and pure rules import only each other and the base}
        below-the-store:
          files:
            - "${config-path}/store/{cold,copies,keywalk,owner,projection,removal,savedfile}/**"
            - "!$test"
          deny:
            - {pkg: github.com/castor-mq/castor/store$, desc: the store imports this package}
            - {pkg: github.com/castor-mq/castor/store/backup, desc: it stands above the store}
            - {pkg: github.com/castor-mq/castor/store/dledger, desc: it stands above the store}
        store:
          files: ["${config-path}/store/**", "!$test"]
          deny:
            - {pkg: github.com/castor-mq/castor/remoting$, desc: storage works without a network}
            - {pkg: github.com/castor-mq/castor/internal/auth, desc: storage works without a network}
            - {pkg: github.com/castor-mq/castor/internal/cluster, desc: storage works without a network}
        parts-of-the-store:
          files: ["${config-path}/store/internal/**"]
          deny:
            - {pkg: github.com/castor-mq/castor/store$, desc: name the lower parts that this part needs}
        without-a-store:
          files:
            - "${config-path}/{remoting,internal,controller,namesrv,proxy}/**"
            - "!${config-path}/internal/testkit/**"
            - "!$test"
          deny:
            - {pkg: github.com/castor-mq/castor/store, desc: only the broker and the programs have a store}
        ground:
          files:
            - "!${config-path}/{broker,controller,namesrv,proxy}/**"
            - "!${config-path}/{cmd,castortest,scripts,tests}/**"
            - "!${config-path}/{app,internal/testkit}/**"
            - "!$test"
          deny: &servers
            - {pkg: github.com/castor-mq/castor/broker, desc: only programs import a server}
            - {pkg: github.com/castor-mq/castor/controller, desc: only programs import a server}
            - {pkg: github.com/castor-mq/castor/namesrv, desc: only programs import a server}
            - {pkg: github.com/castor-mq/castor/proxy, desc: only programs import a server}
        broker:
          files: ["${config-path}/broker/**", "!$test"]
          list-mode: lax
          allow: [github.com/castor-mq/castor/broker/]
          deny: *servers
        controller:
          files: ["${config-path}/controller/**", "!$test"]
          deny: *servers
        namesrv:
          files: ["${config-path}/namesrv/**", "!$test"]
          deny: *servers
        proxy:
          files: ["${config-path}/proxy/**", "!$test"]
          list-mode: lax
          allow: [github.com/castor-mq/castor/proxy/]
          deny: *servers
        below-the-programs:
          files:
            - "!${config-path}/{cmd,castortest,scripts,tests}/**"
            - "!${config-path}/{app,internal/testkit}/**"
            - "!$test"
          deny:
            - {pkg: github.com/castor-mq/castor/app/, desc: programs lie above the servers}
        admin:
          files: ["${config-path}/app/admin/**", "!$test"]
          deny:
            - {pkg: github.com/castor-mq/castor/app/cli, desc: a tool stands above what the tools share}
            - {pkg: github.com/castor-mq/castor/app/console, desc: a tool stands above what the tools share}
            - {pkg: github.com/castor-mq/castor/app/mirror, desc: a tool stands above what the tools share}
        # The floors of broker/internal, from the top. A floor is closed to all folders that its rule does not name, so a
        # new folder is at the bottom until it is added here. The fixture brokertest may use every floor.
        below-rpc:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/rpc, desc: it is on a higher floor}]
        below-observe:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/observe, desc: it is on a higher floor}]
        below-produce:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/produce, desc: it is on a higher floor}]
        below-undelete:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/undelete, desc: it is on a higher floor}]
        below-transfer:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/transfer, desc: it is on a higher floor}]
        below-replication:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer,replication}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/replication, desc: it is on a higher floor}]
        below-kinds:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer,replication,kinds}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/kinds, desc: it is on a higher floor}]
        below-consume:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer,replication,kinds,consume}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/consume, desc: it is on a higher floor}]
        below-retention:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer,replication,kinds,consume,retention}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/retention, desc: it is on a higher floor}]
        below-kind:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer,replication,kinds,consume,retention,kind}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/kind, desc: it is on a higher floor}]
        below-metadata:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer,replication,kinds,consume,retention,kind,metadata}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/metadata, desc: it is on a higher floor}]
        below-shipment:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer,replication,kinds,consume,retention,kind,metadata,shipment}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/shipment, desc: it is on a higher floor}]
        below-stats:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer,replication,kinds,consume,retention,kind,metadata,shipment,stats}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/stats, desc: it is on a higher floor}]
        below-journal:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{brokertest,rpc,observe,produce,undelete,transfer,replication,kinds,consume,retention,kind,metadata,shipment,stats,journal}/**"
            - "!$test"
          deny: [{pkg: github.com/castor-mq/castor/broker/internal/journal, desc: it is on a higher floor}]
        kinds:
          files:
            - "${config-path}/broker/internal/**"
            - "!${config-path}/broker/internal/{kinds,observe,produce,rpc}/**"
            - "!$test"
          deny: &kinds
            - {pkg: github.com/castor-mq/castor/broker/internal/kinds/, desc: ask package kind}
        produce:
          files: ["${config-path}/broker/internal/produce/**", "!$test"]
          list-mode: lax
          allow: [github.com/castor-mq/castor/broker/internal/kinds/timer$]
          deny: *kinds
        lmq:
          files: ["${config-path}/broker/internal/**", "!${config-path}/broker/internal/kinds/lite/**", "!$test"]
          deny:
            - {pkg: github.com/castor-mq/castor/broker/internal/kinds/lmq, desc: ask package kind}
        bbolt:
          files: ["!${config-path}/internal/base/tablefile/**", "!$test"]
          deny:
            - {pkg: go.etcd.io/bbolt, desc: internal/base/tablefile adds the checks of opening and of failed writes}
        testkit:
          files: ["!${config-path}/{tests,internal/testkit}/**", "!${config-path}/**/*test/*.go", "!$test"]
          deny:
            - {pkg: github.com/castor-mq/castor/castortest, desc: it is for tests}
            - {pkg: github.com/castor-mq/castor/internal/testkit/, desc: it is for tests}
            - {pkg: github.com/castor-mq/castor/broker/internal/brokertest, desc: it is for tests}
            - {pkg: github.com/castor-mq/castor/store/cold/objstore/objstoretest, desc: it is for tests}
            - {pkg: github.com/castor-mq/castor/proxy/internal/proxytest, desc: it is for tests}
            - {pkg: github.com/castor-mq/castor/store/internal/parttest, desc: it is for tests}
    forbidigo:
      forbid:
        - {pattern: '^remoting\.(Request|Ticket|Conn|Lane)$', msg: only package rpc serves remoting}
        - {pattern: '^(remoting\.New(Client|TLS)|net\.Dial\w*)$', msg: tools connect through cluster.OpenTool}
  exclusions:
    presets: [std-error-handling]
    rules:
      - {linters: [forbidigo, revive], path: '_test\.go$'}
      - {linters: [forbidigo], text: only package rpc, path-except: '^broker/(internal/|[^/]+$)'}
      - {linters: [forbidigo], text: only package rpc, path: '^broker/internal/rpc/'}
      - {linters: [forbidigo], text: tools connect, path-except: '^(cmd|app/(admin|cli|console|mirror|server/host))/'}
      # A comment must exist, but need not begin with the name.
      - {linters: [revive], text: should be of the form}
      # The field of a configuration key must be named like the key, and cannot be wrapped.
      - {linters: [lll], source: '^\t\w+ \w+ `conf:"'}
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
