// Writes api.d.ts: the types of the executable's OpenAPI document, as the global names that the browser code uses.

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import openapiTS, { astToString } from "openapi-typescript";

const crm = process.env.CRM ?? join(import.meta.dirname, "../../target/debug/crm");
const document = JSON.parse(execFileSync(crm, ["web", "--openapi"], { encoding: "utf8", maxBuffer: 1 << 26 }));
const types = astToString(await openapiTS({ ...document, paths: {} }, { defaultNonNullable: false }));
const names = Object.keys(document.components.schemas).map(
  (name) => `  type ${name} = components["schemas"]["${name}"];\n`,
);
writeFileSync(join(import.meta.dirname, "api.d.ts"), `${types}\ndeclare global {\n${names.join("")}}\n`);
