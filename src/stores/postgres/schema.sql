-- Lists the definitions in a database: the schema and the name of the table that they belong to, if any, then the
-- object and its definition. The objects of users have ids from 16384 on.
with space as (
  select oid, nspname::text, nspacl from pg_namespace where nspname !~ '^pg_' and nspname <> 'information_schema'
), relation as (
  select c.oid, nspname, relname::text, relkind, relacl, relowner, relrowsecurity, relforcerowsecurity, relpartbound
  from pg_class c join space on space.oid = relnamespace
  where c.oid >= 16384 and relkind in ('r', 'p', 'm', 'v', 'f')
)
select nspname, relname, case when relkind in ('v', 'm') then 'view ' else 'table ' end || relname,
  concat_ws(' ', case when relkind in ('v', 'm') then pg_get_viewdef(oid) end, pg_get_expr(relpartbound, oid),
    case when relrowsecurity then 'with row security' end, case when relforcerowsecurity then 'forced' end,
    'of ' || relowner::regrole::text, relacl)
from relation
union all
select nspname, relname, 'column ' || attname,
  concat_ws(' ', format_type(atttypid, atttypmod), case when attnotnull then 'not null' end,
    case when attidentity <> '' then 'identity' end, 'default ' || pg_get_expr(adbin, adrelid))
from relation join pg_attribute on attrelid = relation.oid left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
where attnum > 0 and not attisdropped
union all
select nspname, relname, 'constraint ' || conname, pg_get_constraintdef(c.oid)
from relation join pg_constraint c on conrelid = relation.oid
union all
select nspname, relname, 'index ' || indexrelid::regclass::text,
  case when indisvalid then '' else 'INVALID ' end || pg_get_indexdef(indexrelid)
from relation join pg_index on indrelid = relation.oid
union all
select nspname, relname, 'trigger ' || tgname, case when tgenabled = 'D' then 'DISABLED ' else '' end || pg_get_triggerdef(t.oid)
from relation join pg_trigger t on tgrelid = relation.oid where not tgisinternal
union all
select nspname, relname, 'policy ' || polname, concat_ws(' ', polcmd, polroles::regrole[], pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid))
from relation join pg_policy on polrelid = relation.oid
union all
select '', '', 'schema ' || nspname, concat(nspacl) from space
union all
select '', '', 'sequence ' || seqrelid::regclass::text, concat_ws(' ', seqtypid::regtype, 'by', seqincrement) from pg_sequence
union all
select '', '', 'function ' || p.oid::regprocedure::text, concat_ws(' ', prosrc, case when prosecdef then 'security definer' end, proacl)
from pg_proc p join space on space.oid = pronamespace where p.oid >= 16384
union all
select '', '', 'type ' || enumtypid::regtype::text, string_agg(enumlabel::text, ', ' order by enumsortorder) from pg_enum group by enumtypid
union all
select '', '', 'domain ' || t.oid::regtype::text, format_type(typbasetype, typtypmod)
from pg_type t join space on space.oid = typnamespace where t.oid >= 16384 and typtype = 'd'
union all
select '', '', 'extension ' || extname, extversion from pg_extension
union all
select '', '', 'constraint ' || conname || ' of ' || contypid::regtype::text, pg_get_constraintdef(oid)
from pg_constraint where oid >= 16384 and contypid <> 0
union all
select '', '', 'type ' || reltype::regtype::text, string_agg(attname || ' ' || format_type(atttypid, atttypmod), ', ' order by attnum)
from pg_class c join pg_attribute on attrelid = c.oid where c.oid >= 16384 and relkind = 'c' and not attisdropped group by reltype
union all
select '', '', 'role ' || rolname, concat((select array_agg(roleid::regrole::text order by roleid::regrole::text) from pg_auth_members where member = r.oid))
from pg_roles r where oid >= 16384
