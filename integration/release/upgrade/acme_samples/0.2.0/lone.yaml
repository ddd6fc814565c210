listeners: {web: {bind: ["*:80", "*:443"], pool: app, tls: {"certificates": "acme", "acme": {"contact": "admin@example.org", "names": ["www.example.org", "refused.example.org"], "directory": "https://192.0.2.201:443/dir", "ca": "/tmp/sample-acme-ca.pem"}}}}
pools: {app: {servers: {s: "192.0.2.201:8080"}, check: none}}
