listeners: {web: {bind: ["*:80"], routes: [{name: main, match: {path_prefix: /}, pool: app}]}}
pools: {app: {servers: {b1: "192.0.2.51:8080"}, affinity: {cookie: {}}, check: none}, spare: {servers: {b1: "192.0.2.51:8080"}, affinity: {cookie: {}}, check: none}}
