/** Amazon's credential providers. The build bundles this module into a file of its own. */
export { fromHttp } from '@aws-sdk/credential-provider-http'
export { fromWebToken } from '@aws-sdk/credential-provider-web-identity'
export { fromInstanceMetadataSource } from '@smithy/credential-provider-imds'
