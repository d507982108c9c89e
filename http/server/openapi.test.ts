import assert from 'node:assert/strict'
import { Validator } from '@seriousme/openapi-schema-validator'
import { ROUTES, type RouteName } from '../api/routes.ts'
import { openApiDocument } from './openapi.ts'

describe('http/server/openapi', () => {
  it('generates a valid OpenAPI 3.1 document', async () => {
    const document = JSON.stringify(openApiDocument(Object.keys(ROUTES) as RouteName[]))
    assert.deepEqual(await new Validator().validate(JSON.parse(document)), { valid: true })
  })
})
