// Prints the value of a label of this pod's host. Pods cannot read host labels directly, so this
// queries the Kubernetes API. It needs the variables HOST, LABEL, TOKEN_FILE and KUBERNETES_API.
import { readFileSync } from 'node:fs'

const { HOST, LABEL, TOKEN_FILE, KUBERNETES_API } = process.env
const response = await fetch(`${KUBERNETES_API}/api/v1/nodes/${encodeURIComponent(HOST)}`, {
  headers: { authorization: `Bearer ${readFileSync(TOKEN_FILE, 'utf8').trim()}` },
})
if (!response.ok) throw new Error(`the Kubernetes API returned ${response.status} for host ${HOST}`)
const { metadata } = await response.json()
const rack = metadata.labels?.[LABEL]
if (rack === undefined) throw new Error(`host ${HOST} has no label ${LABEL}`)
console.log(rack)
