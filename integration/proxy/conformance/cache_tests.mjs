// Runs the tests of http-tests/cache-tests that apply to last good copies, and prints their results: cache_tests.mjs CHECKOUT URL
// Afloat uses a copy only after a failure. So outside the suite `stale`, the server fails the last request of each test.
const [checkout, base] = process.argv.slice(2)
const { runTests, getResults } = await import(`${checkout}/test-engine/client/runner.mjs`)
const suites = (await import(`${checkout}/tests/index.mjs`)).default

// These need the header Warning, which RFC 9111 has dropped, or a copy while the server responds.
const unwanted = /^stale-(warning|while-revalidate)/
const wantsCopy = /^(vary-(match|2-match|3-match|3-omit|invalidate|cache-key)|headers-store-.*|other-(age-gen|date-update|date-update-expires)|304-etag-update-.*|invalidate-(POST|PUT|DELETE)-failed)$/

function afterFailure (test) {
  const last = { ...test.requests.at(-1), response_status: [503, 'Service Unavailable'] }
  if (last.expected_type === 'not_cached' && !test.kind) return { ...last, expected_status: 503, check_body: false }
  if (last.expected_type !== 'cached' || !wantsCopy.test(test.id)) return null
  // A copy has its own Cache-Control and Expires. The other headers prevent a copy, or its use for this client.
  // A 304 with another ETag confirms no copy.
  const isReplaced = /response-ETag$|-(Cache-Control|Expires|Set-Cookie|Content-Range|Content-Encoding|Transfer-Encoding)$/.test(test.id)
  return isReplaced ? null : { ...last, expected_status: 200 }
}

// Only a change with credentials counts. Afloat revalidates nothing itself, so the client asks for the 304.
function asSent (request, test) {
  const tag = test.requests[0].response_headers?.find(([name]) => name === 'ETag')?.[1]
  if (request.expected_type === 'etag_validated') {
    return { ...request, request_headers: [['If-None-Match', tag]], expected_status: 304, expected_response_headers: [], check_body: false }
  }
  return request.request_method && test.id.startsWith('invalidate') ? { ...request, request_headers: [['Cookie', 'id=ann']] } : request
}

const suiteIDs = ['cc-response', 'auth', 'vary', 'vary-parse', 'headers', 'other', 'method', 'invalidation', 'update304']
const tests = suites.flatMap(suite => suite.tests.flatMap(test => {
  if (suite.id === 'stale') return unwanted.test(test.id) ? [] : [test]
  if (!suiteIDs.includes(suite.id) || test.id.includes('M-SEARCH')) return []
  const last = afterFailure(test)
  return last ? [{ ...test, requests: [...test.requests.slice(0, -1).map(request => asSent(request, test)), last] }] : []
}))
await runTests([{ tests }], false, base, 100)
console.log(JSON.stringify(getResults()))
