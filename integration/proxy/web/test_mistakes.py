"""Mistakes in the keys of these features: each is refused with words that say what would be right."""

import pytest

ROUTES = {
    '{redirect: {to: "/{sorce}"}}': "did you mean {source}",
    '{redirect: {to: "/{http.request.uri.path}"}}': "did you mean {path}",
    '{redirect: {to: "/{status}"}}': "has no value in this place",
    '{redirect: {to: "/{2}"}, match: {path_regex: "(a)"}}': "needs group 2",
    '{redirect: {to: "https://example.org{header.To}"}}': "lets a client choose the host",
    "{pool: app, headers: {request: {set: {A: {source}}}}}": 'write {template: "{source}"}',
    '{pool: app, headers: {request: {set: {A: {template: "a}"}}}}}': "for a literal brace",
    '{pool: app, rewrite: {path: "/{path}"}}': "needs a template",
    "{split: {app: 95, other: 50}}": "total 100",
    "{split: {app: 95, typo: 5}}": 'no pool "typo"',
    "{pool: app, auth: {}}": "exactly one of basic and forward",
    "{pool: app, auth: }": "exactly one of basic and forward",
    '{pool: app, auth: {basic: "ann:secret"}}': "must name an htpasswd file",
    "{pool: app, auth: {forward: {pool: app, path: /, copy: [Host]}}}": "cannot be copied",
    "{pool: app, compress: {with: [brotli]}}": "did you mean br",
    "{pool: app, compress: {types: [html]}}": "media type",
    "{pool: app, match: {client_certificate: yes}}": "set tls.client_ca",
}
LISTENERS = {f"routes: [{route}]": words for route, words in ROUTES.items()} | {
    "pool: app, forwarded: {client: x-forwarded-for}": "needs trusted proxies",
    "pool: app, forwarded: {keep: []}": "needs trusted proxies",
    "pool: app, forwarded: {trust: [192.0.2.0/24], keep: [X-Real-Host]}": "is not a forwarded header",
    "pool: app, mode: tcp, compress: yes": "no meaning in a tcp listener",
}


@pytest.mark.parametrize("keys, words", LISTENERS.items())
def test_a_mistake_is_refused_with_its_remedy(afloat, tmp_path, keys, words):
    pool = "{servers: {s1: 192.0.2.21:80}}"
    (tmp_path / "afloat.yaml").write_text(f'listeners: {{web: {{bind: ["*:80"], {keys}}}}}\npools: {{app: {pool}, other: {pool}}}\n')
    done = afloat("check", tmp_path / "afloat.yaml")
    assert done.returncode == 2 and words in done.stdout + done.stderr, done
